import { randomUUID } from 'node:crypto';
import { entriesOf } from '../files/inputs';
import { decodeDelivery, encodeDelivery } from '../gen/messages';
import { fromJson } from '../json/decode';
import { checkOptions } from '../options';
import { checkCodecs, type Codecs } from '../payload';
import type { Span } from '../span';
import type { AnyTasks, NamedCosts, TaskMap } from '../task_types';
import type { CancelReason } from '../worker/outcomes';
import { defaultLimits, type ReportLinks, type ToThread } from '../worker/protocol';
import { TaskContext } from '../worker/task_context';
import { FileStore } from './file_store';
import { overTheWire, toRecorded, type RecordedFile, type RecordedTask } from './recorded';

type FakeContent = string | URL | Uint8Array;

export interface FakeTaskOptions extends Partial<
  Pick<
    TaskContext,
    'id' | 'queue' | 'type' | 'attempt' | 'maxAttempts' | 'key' | 'group' | 'headers' | 'tags' | 'fencingToken'
  >
> {
  /** What the previous attempt saved. */
  checkpoint?: string | Uint8Array;
  /** Sets `timeLeft`. The signal is aborted only by `cancel`. */
  runTimeout?: Span;
  /** The input files by name. A string is a path. */
  files?: Readonly<Record<string, FakeContent | { source: FakeContent; contentType?: string }>>;
  /** For follow-up tasks. */
  codecs?: Codecs;
}

/** A handler's context that records what the handler does with it. */
export interface FakeTask<Types extends TaskMap<Types> = AnyTasks> extends TaskContext<Types> {
  readonly recorded: {
    readonly progress: { percent: number; text: string }[];
    readonly logs: string[];
    readonly checkpoints: Buffer[];
    readonly enqueued: RecordedTask[];
    /** The emitted values, as a reader would receive them. */
    readonly output: unknown[];
    /** The reported totals. */
    readonly costs: NamedCosts;
    /** The attached files by name. */
    readonly files: Readonly<Record<string, RecordedFile>>;
  };
  /** Aborts `signal`. */
  cancel(reason?: CancelReason): void;
}

/** Creates a context for calling a handler directly. */
export function fakeTask<Types extends TaskMap<Types> = AnyTasks>(options: FakeTaskOptions = {}): FakeTask<Types> {
  checkOptions(options, [
    'id',
    'queue',
    'type',
    'attempt',
    'maxAttempts',
    'key',
    'group',
    'headers',
    'tags',
    'fencingToken',
    'checkpoint',
    'runTimeout',
    'files',
    'codecs',
  ]);
  const { id = randomUUID(), attempt = 1, maxAttempts = 20, fencingToken = 1n, checkpoint, runTimeout } = options;
  const { queue = 'test', type = 'test', key, group, headers, tags, codecs } = options;
  checkCodecs(codecs);
  const store = new FileStore();
  const files = entriesOf(options.files ?? {}).map(([name, source]) => store.add(name, source));
  const spec = { queue, type, key, group, headers, tags, files };
  const delivery = {
    taskId: id,
    attempt,
    maxAttempts,
    fencingToken,
    checkpoint,
    runTimeout,
    createTime: new Date(),
    spec,
  };
  const recorded: FakeTask['recorded'] = {
    progress: [],
    logs: [],
    checkpoints: [],
    output: [],
    costs: {},
    get enqueued() {
      const { followUps } = task;
      return followUps?.first(followUps.count).map((each) => toRecorded(each, codecs, store)) ?? [];
    },
    get files() {
      return store.toRecorded(store.attachedTo(id));
    },
  };
  let lastCheckpoint: Uint8Array | string | undefined;
  const saveCheckpoint = (saved: Uint8Array | string): void => {
    // The first `emit` sends the latest checkpoint again.
    if (saved !== lastCheckpoint) recorded.checkpoints.push(Buffer.from(saved));
    lastCheckpoint = saved;
  };
  const reports: ReportLinks = {
    emit({ writes = [] }): undefined {
      for (const write of writes) {
        if (write.json !== undefined) recorded.output.push(fromJson(Buffer.from(write.json), 'value'));
        if (write.checkpoint !== undefined) saveCheckpoint(write.checkpoint);
      }
    },
    reportCost: ({ costs }) => void Object.assign(recorded.costs, costs),
  };
  const tell = (report: ToThread): void => {
    if (report.kind === 'progress') recorded.progress.push({ percent: report.percent, text: report.text });
    else if (report.kind === 'log') recorded.logs.push(report.line);
    else if (report.kind === 'checkpoint') saveCheckpoint(report.checkpoint);
  };
  const task = new TaskContext(overTheWire(delivery, encodeDelivery, decodeDelivery), 0, {
    tell,
    reports,
    files: store.calls,
    limits: defaultLimits,
    codecs,
    enqueueMiddleware: [],
  });
  store.addTask(id, files);
  store.onStart(id, task.delivery.fencingToken);
  return Object.assign(task, { recorded });
}
