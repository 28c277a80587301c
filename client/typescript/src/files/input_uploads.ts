// Uploads the input files of one call. Sources are read in order, and small files do not wait for their responses.
import { inTask } from '../errors';
import { checkNotExiting, setPending } from '../exit_warning';
import type { TaskSpecInit } from '../gen/messages';
import { withOwnPayload } from '../propagation/descendants';
import { checkSpec } from '../task_spec';
import type { FileCalls } from './calls';
import { draftsOf } from './inputs';
import { Uploads } from './upload';

const filesInFlight = 16;

interface TaskUploads {
  uploads: Uploads;
  /** One for each file. They never reject. */
  settled: Promise<void>[];
  errors: unknown[];
}

export class InputUploads {
  /** No further source is read. */
  hasFailed = false;
  private readonly tasks = new Map<TaskSpecInit, TaskUploads>();
  private readonly inFlight: Promise<void>[] = [];

  constructor(
    private readonly calls: FileCalls,
    private readonly signal: AbortSignal | undefined,
    private readonly keepFor?: number,
  ) {}

  /** Replaces the drafts in `specs` with stored files. If it rejects, it has deleted its uploads. */
  async storeAll(specs: readonly TaskSpecInit[]): Promise<void> {
    checkNotExiting();
    const blame = (spec: TaskSpecInit, error: unknown): never => {
      throw specs.length === 1 ? error : inTask(specs.indexOf(spec), error);
    };
    setPending(this, true);
    try {
      for (const spec of specs) await this.inspect(spec).catch((error: unknown) => blame(spec, error));
      for (const spec of specs) await this.read(spec);
      const failure = await this.firstFailure();
      if (failure !== undefined) blame(failure.spec, failure.error);
    } catch (error) {
      await this.abort();
      throw error;
    } finally {
      setPending(this, false);
    }
  }

  /** Rejects for an invalid task or path, before any of its streams is read. */
  async inspect(spec: TaskSpecInit): Promise<void> {
    checkSpec(withOwnPayload(spec), Infinity);
    for (const draft of draftsOf(spec)) draft.size = await draft.content!.inspect();
  }

  /** Resolves once the task's sources are read and their sizes are set. `firstFailure` reports the errors. */
  async read(spec: TaskSpecInit): Promise<void> {
    const task: TaskUploads = { uploads: new Uploads(this.calls, this.signal), settled: [], errors: [] };
    const target = { queue: spec.queue, keepFor: this.keepFor };
    this.tasks.set(spec, task);
    for (const draft of draftsOf(spec)) {
      if (this.inFlight.length === filesInFlight) await this.inFlight.shift();
      if (this.hasFailed) return;
      await new Promise<void>((resolve) => {
        const onRead = (size: number): void => {
          draft.size = size;
          resolve();
        };
        const onError = (error: unknown): void => {
          task.errors.push(error);
          this.hasFailed = true;
        };
        const settled = task.uploads
          .upload(draft, draft.size, target, onRead)
          .then((file) => void Object.assign(draft, file, { content: undefined }), onError)
          .then(resolve);
        task.settled.push(settled);
        this.inFlight.push(settled);
      });
    }
  }

  /** Waits for the responses, in the order of the tasks. The files of all tasks before the result are stored. */
  async firstFailure(): Promise<{ spec: TaskSpecInit; error: unknown } | undefined> {
    for (const [spec, { settled, errors }] of this.tasks) {
      await Promise.all(settled);
      if (errors.length > 0) return { spec, error: errors[0] };
    }
    return undefined;
  }

  /** These tasks are enqueued, or may be. */
  keep(specs: readonly TaskSpecInit[]): void {
    if (this.tasks.size > 0) for (const spec of specs) this.tasks.delete(spec);
  }

  /** Deletes the uploads of all other tasks. */
  async abort(): Promise<void> {
    await Promise.all(this.inFlight);
    await Promise.all([...this.tasks.values()].map(({ uploads }) => uploads.abort()));
  }
}
