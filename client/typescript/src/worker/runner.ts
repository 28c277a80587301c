// Runs handlers on the main thread: takes tasks that the session's thread has got, and tells it what became of them.
import { shown } from '../errors';
import { decodeDelivery, type Delivery } from '../gen/messages';
import type { Codecs } from '../payload';
import { toMillis } from '../span';
import { traceRun } from '../tracing';
import { Reader, Writer } from '../wire';
import { now, type Claims } from './claims';
import { callBatch, callThrough, payloadOf, type Middleware, type Registered } from './handlers';
import { Release, RetryError, Snooze, type CancelReason } from './outcomes';
import { writeFailure, writeResult } from './outcome_bytes';
import { defaultLimits, type ContextLinks, type ToMain, type ToThread } from './protocol';
import { TaskContext } from './task_context';

/** After so many milliseconds of beginning handlers everything else gets its turn. */
const turnTime = 5;

/** What a handler did not throw to say what becomes of its task. */
function isSurprise(error: unknown): boolean {
  return !(error instanceof RetryError || error instanceof Snooze || error instanceof Release);
}

interface Waiting {
  delivery: Delivery;
  index: number;
}

/** Tasks of a type that wait for company. */
interface Gathering {
  tasks: Waiting[];
  timer: NodeJS.Timeout | undefined;
  due: boolean;
}

export interface RunnerOptions {
  concurrency: number;
  handlers: ReadonlyMap<string, Registered>;
  middleware: readonly Middleware[];
  codecs: Codecs | undefined;
  claims: Claims;
  post: (message: ToThread, move?: ArrayBuffer[]) => void;
  log: (line: string) => void;
}

export class Runner {
  private readonly links: ContextLinks;
  private queue: Waiting[] = [];
  private queueHead = 0;
  private readonly gathering = new Map<string, Gathering>();
  private readonly contexts: (TaskContext | undefined)[] = [];
  private running = 0;
  private ended: number[] = [];
  private dropped: number[] = [];
  private writer = new Writer(1024);
  private turnDue = false;
  /** Handlers that begin once the broker was told: those of this turn, and those of turns before. */
  private toBegin: (() => void)[] = [];
  private readonly told: (() => void)[][] = [];

  constructor(private readonly options: RunnerOptions) {
    this.links = { tell: options.post, limits: defaultLimits, codecs: options.codecs };
  }

  set limits(limits: ContextLinks['limits']) {
    this.links.limits = limits;
  }

  onTasks({ bytes, at }: Extract<ToMain, { kind: 'tasks' }>): void {
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let i = 0; i < at.length; i += 3) {
      const waiting = { index: at[i]!, delivery: decodeDelivery(new Reader(buffer, at[i + 1]), at[i + 2]!) };
      const registered = this.options.handlers.get(waiting.delivery.spec!.type)!;
      if (registered.batch === undefined) this.queue.push(waiting);
      else this.gather(registered, waiting);
    }
    this.turn();
  }

  onCancel(index: number, reason: CancelReason): void {
    this.contexts[index]?.cancel(reason);
  }

  /** Gives back the places of tasks that were taken back, whose turn would never come. */
  onTakenBack(): void {
    const taken = ({ index }: Waiting): boolean => {
      const gone = this.options.claims.isTakenBack(index);
      if (gone) this.dropped.push(index);
      return gone;
    };
    this.queue = this.queue.slice(this.queueHead).filter((waiting) => !taken(waiting));
    this.queueHead = 0;
    for (const gathering of this.gathering.values()) {
      gathering.tasks = gathering.tasks.filter((waiting) => !taken(waiting));
    }
    this.turn();
  }

  /** Tells what has ended, and begins what there is room for. */
  private turn(): void {
    this.turnDue = false;
    this.flush();
    const begin = performance.now();
    this.startBatches();
    while (this.running < this.options.concurrency && this.queueHead < this.queue.length) {
      const next = this.queue[this.queueHead++]!;
      const task = this.start(next);
      if (task !== undefined) this.begin(() => this.run(task, next.index));
      if (performance.now() - begin > turnTime) {
        this.turnDue = true;
        setImmediate(() => this.turn());
        break;
      }
    }
    if (this.queueHead === this.queue.length) {
      this.queue = [];
      this.queueHead = 0;
    }
    if (this.toBegin.length > 0) {
      this.told.push(this.toBegin);
      this.toBegin = [];
      this.options.post({ kind: 'started' });
    }
  }

  /** The broker knows of handlers that are about to begin. */
  onBegin(count: number): void {
    for (const begin of this.told.splice(0, count).flat()) begin();
  }

  /**
   * Begins a handler: at once while runs are short. Otherwise the broker hears of it first, for a task that ends the
   * process each time must use up its attempts.
   */
  private begin(run: () => void): void {
    if (this.options.claims.wantsStarts) this.toBegin.push(run);
    else run();
  }

  private flush(): void {
    if (this.ended.length === 0 && this.dropped.length === 0) return;
    const { ended, dropped, writer } = this;
    this.ended = [];
    this.dropped = [];
    let bytes: Uint8Array<ArrayBuffer> | undefined;
    if (writer.pos > 0) {
      bytes = new Uint8Array(writer.written());
      writer.pos = 0;
    }
    this.options.post({ kind: 'turn', ended, bytes, dropped }, bytes && [bytes.buffer]);
  }

  /** Takes a slot for a task. Undefined: it was taken back. */
  private start({ delivery, index }: Waiting): TaskContext | undefined {
    if (!this.options.claims.start(index, now())) {
      this.dropped.push(index);
      this.soon();
      return undefined;
    }
    this.running++;
    return (this.contexts[index] = new TaskContext(delivery, index, this.links));
  }

  private run(task: TaskContext, index: number): void {
    const { middleware, codecs, handlers } = this.options;
    const handler = handlers.get(task.type)!.handler!;
    let result: unknown;
    try {
      const payload = payloadOf(task, codecs);
      const run = (): unknown =>
        middleware.length === 0 ? handler(payload, task) : callThrough(middleware, task, () => handler(payload, task));
      result = traceRun(task, run);
    } catch (error) {
      return this.fail(task, index, error);
    }
    if (typeof (result as Promise<unknown> | undefined)?.then !== 'function') return this.finish(task, index, result);
    (result as Promise<unknown>).then(
      (value) => this.finish(task, index, value),
      (error: unknown) => this.fail(task, index, error),
    );
  }

  private finish(task: TaskContext, index: number, value: unknown): void {
    const start = this.writer.pos;
    const kind = writeResult(this.writer, task, value, this.options.codecs, this.links.limits);
    this.end(task, index, kind, start);
  }

  private fail(task: TaskContext, index: number, error: unknown): void {
    const start = this.writer.pos;
    const kind = writeFailure(this.writer, task, error, this.links.limits);
    if (isSurprise(error) && task.cancelReason === undefined) {
      const which = `task ${task.id} (${task.type}), attempt ${task.attempt} of ${task.maxAttempts}`;
      this.options.log(`${which}, failed: ${error instanceof Error ? (error.stack ?? error.message) : shown(error)}`);
    }
    this.end(task, index, kind, start);
  }

  private end(task: TaskContext, index: number, kind: number, start: number): void {
    task.end();
    this.contexts[index] = undefined;
    this.ended.push(index, kind, start, this.writer.pos);
    this.running--;
    this.soon();
  }

  private soon(): void {
    if (this.turnDue) return;
    this.turnDue = true;
    process.nextTick(() => this.turn());
  }

  // --- batches ---

  private gather({ type, options }: Registered, waiting: Waiting): void {
    let gathering = this.gathering.get(type);
    if (gathering === undefined) this.gathering.set(type, (gathering = { tasks: [], timer: undefined, due: false }));
    gathering.tasks.push(waiting);
    gathering.timer ??= this.timer(gathering, toMillis(options.maxWait ?? 10, 'maxWait'));
  }

  private timer(gathering: Gathering, wait: number): NodeJS.Timeout {
    return setTimeout(() => {
      gathering.due = true;
      this.turn();
    }, wait);
  }

  private startBatches(): void {
    for (const [type, gathering] of this.gathering) {
      const registered = this.options.handlers.get(type)!;
      const size = registered.options.maxSize!;
      while (gathering.tasks.length >= size || (gathering.due && gathering.tasks.length > 0)) {
        const room = this.options.concurrency - this.running;
        if (room <= 0 || (room < Math.min(size, gathering.tasks.length) && !gathering.due)) break;
        const batch = gathering.tasks.splice(0, Math.min(size, room)).flatMap((waiting) => {
          const task = this.start(waiting);
          return task === undefined ? [] : [{ task, index: waiting.index }];
        });
        clearTimeout(gathering.timer);
        gathering.timer = undefined;
        gathering.due = false;
        if (gathering.tasks.length > 0) {
          gathering.timer = this.timer(gathering, toMillis(registered.options.maxWait ?? 10, 'maxWait'));
        }
        if (batch.length > 0) this.begin(() => void this.runBatch(registered, batch));
      }
    }
  }

  private async runBatch(
    registered: Registered,
    batch: readonly { task: TaskContext; index: number }[],
  ): Promise<void> {
    const tasks: { payload: unknown; task: TaskContext; index: number }[] = [];
    for (const { task, index } of batch) {
      try {
        tasks.push({ payload: payloadOf(task, this.options.codecs), task, index });
      } catch (error) {
        // It is rejected alone.
        this.fail(task, index, error);
      }
    }
    const results = await callBatch(registered.batch!, this.options.middleware, tasks);
    results.forEach((result, i) => {
      const { task, index } = tasks[i]!;
      if (result.status === 'fulfilled') this.finish(task, index, result.value);
      else this.fail(task, index, result.reason);
    });
  }
}
