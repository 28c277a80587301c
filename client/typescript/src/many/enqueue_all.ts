// Stores any number of tasks in order, in atomic requests.
import type { EnqueuedTask } from '../client';
import { withNumericCost } from '../costs/check';
import { enqueueThrough, type EnqueueMiddleware } from '../enqueue_middleware';
import { inTask, invalidField, PenstockError, shown } from '../errors';
import { untilAborted } from '../files/calls';
import type { InputUploads } from '../files/input_uploads';
import { abandonStreams, deferStreamErrors, draftsOf, needsUpload } from '../files/inputs';
import { encodeTaskSpec, type TaskSpecInit } from '../gen/messages';
import { encodeValue, type Codecs } from '../payload';
import { withOwnPayload } from '../propagation/descendants';
import { elapsed } from '../rpc/pause';
import type { Items } from '../steps/types';
import { checkIsTask, uploadableSpecOf } from '../task_spec';
import type { NewTask } from '../task_types';
import { Writer } from '../wire';
import { orElse, reportError } from '../worker/error_report';
import { outcomeOf } from './outcome';
import { PartialEnqueueError } from './partial_enqueue';

const requestTasksMax = 1000;
const requestBytesMax = 1 << 20;
/** The most that the description of an uploaded file adds to its task. */
const fileOverhead = 300;
/** An upload expires, so its task does not wait long for the tasks of a slow iterator. */
const uploadWait = 1000;

type Measured<Item> = [item: Item, bytes: number];

export interface EnqueueAllLinks {
  middleware: readonly EnqueueMiddleware[];
  codecs: Codecs | undefined;
  signal: AbortSignal | undefined;
  /** One atomic request. A `divisible` one does not wait for room in a queue. */
  send: (specs: readonly TaskSpecInit[] & { divisible: boolean }) => Promise<EnqueuedTask[]>;
  newUploads: () => InputUploads;
}

export function checkIterable(tasks: unknown): void {
  if (typeof tasks === 'object' && tasks !== null && (Symbol.iterator in tasks || Symbol.asyncIterator in tasks))
    return;
  throw invalidField('tasks', `must be an array, an iterable or an async iterable, got ${shown(tasks)}`);
}

/** An iterator may stall indefinitely. */
async function* abortable<Item>(items: AsyncIterable<Item>, signal: AbortSignal): AsyncIterable<Item> {
  const iterator = items[Symbol.asyncIterator]();
  let next: IteratorResult<Item> | undefined;
  try {
    while (!(next = await untilAborted(iterator.next(), signal)).done) yield next.value;
  } finally {
    // The call has its own error to report.
    if (!next?.done) void Promise.allSettled([iterator.return?.()]);
  }
}

export class EnqueueAll {
  private readonly stored: EnqueuedTask[] = [];
  private unknown = 0;
  private readonly scratch = new Writer();
  private lastTaken: NewTask | undefined;
  private sentAt = elapsed();

  constructor(private readonly links: EnqueueAllLinks) {}

  async run(tasks: Items<NewTask>): Promise<EnqueuedTask[]> {
    checkIterable(tasks);
    if (Array.isArray(tasks)) deferStreamErrors(tasks);
    try {
      const { middleware, signal } = this.links;
      const items = signal !== undefined && Symbol.asyncIterator in tasks ? abortable(tasks, signal) : tasks;
      await (middleware.length === 0 ? this.store(items) : this.storeThroughMiddleware(items));
      return this.stored;
    } catch (error) {
      abandonStreams(Array.isArray(tasks) ? tasks : [this.lastTaken], error);
      throw this.explain(error);
    }
  }

  private async storeThroughMiddleware(tasks: Items<NewTask>): Promise<void> {
    const { stored } = this;
    for await (const chunk of this.chunksOf(tasks, (task) => this.estimate(task, Array.isArray(tasks)))) {
      const first = stored.length;
      const returned = await enqueueThrough(this.links.middleware, chunk, async (final) => {
        // Middleware that retries must not store a task twice.
        await this.store(final.slice(stored.length - first));
        return stored.slice(first);
      });
      stored.splice(first, Infinity, ...returned);
    }
  }

  private async store(tasks: Items<NewTask>): Promise<void> {
    const uploads = this.links.newUploads();
    try {
      for await (const specs of this.chunksOf(tasks, (task) => this.encode(task, uploads))) {
        const failure = await uploads.firstFailure();
        const failed = failure === undefined ? -1 : specs.indexOf(failure.spec);
        if (failed !== 0) await this.send(failed < 0 ? specs : specs.slice(0, failed), uploads);
        if (failed >= 0) throw failure!.error;
        this.sentAt = elapsed();
      }
    } catch (error) {
      await uploads.abort();
      throw error;
    }
  }

  /** Halves a rejected request, until only the first unacceptable task is left. */
  private async send(specs: readonly TaskSpecInit[], uploads: InputUploads): Promise<void> {
    this.links.signal?.throwIfAborted();
    try {
      this.stored.push(...(await this.links.send(Object.assign([...specs], { divisible: specs.length > 1 }))));
      this.unknown = 0;
      uploads.keep(specs);
    } catch (error) {
      const outcome = outcomeOf(error);
      if (outcome === 'unknown') {
        this.unknown = specs.length;
        uploads.keep(specs);
      }
      if (outcome !== 'rejected' || specs.length === 1) throw error;
      const half = specs.length >> 1;
      await this.send(specs.slice(0, half), uploads);
      await this.send(specs.slice(half), uploads);
    }
  }

  /** If the iterator or `measure` throws, the tasks before that one are still yielded. */
  private async *chunksOf<Item>(
    tasks: Items<NewTask>,
    measure: (task: NewTask) => Measured<Item> | Promise<Measured<Item>>,
  ): AsyncIterable<Item[]> {
    let chunk: Item[] = [];
    let bytes = 0;
    try {
      for await (const task of tasks) {
        this.lastTaken = task;
        this.links.signal?.throwIfAborted();
        const measured = measure(task);
        const [item, size] = measured instanceof Promise ? await measured : measured;
        if (chunk.length > 0 && bytes + size > requestBytesMax) {
          yield chunk;
          [chunk, bytes] = [[], 0];
        }
        chunk.push(item);
        bytes += size;
        if (chunk.length < requestTasksMax && bytes < requestBytesMax) continue;
        yield chunk;
        [chunk, bytes] = [[], 0];
      }
    } catch (error) {
      if (chunk.length > 0) yield chunk;
      throw error;
    }
    if (chunk.length > 0) yield chunk;
  }

  private encode(task: NewTask, uploads: InputUploads): Measured<TaskSpecInit> | Promise<Measured<TaskSpecInit>> {
    const spec = withOwnPayload(uploadableSpecOf(task, this.links.codecs));
    this.scratch.pos = 0;
    encodeTaskSpec(this.scratch, spec);
    return needsUpload(spec) ? this.readFiles(spec, this.scratch.pos, uploads) : [spec, this.scratch.pos];
  }

  /** The iterator may reuse a path or close a stream once it continues. The files count towards the request's size. */
  private async readFiles(spec: TaskSpecInit, bytes: number, uploads: InputUploads): Promise<Measured<TaskSpecInit>> {
    const drafts = draftsOf(spec);
    await uploads.inspect(spec);
    await uploads.read(spec);
    if (uploads.hasFailed || elapsed() - this.sentAt > uploadWait) return [spec, Infinity];
    return [spec, drafts.reduce((sum, { size = 0 }) => sum + size + fileOverhead, bytes)];
  }

  /**
   * Bounds the memory of the tasks that middleware gets at once. It may still make a payload encodable. An iterator
   * continues only once the files of its task are read.
   */
  private estimate(task: NewTask, isArray: boolean): Measured<NewTask> {
    checkIsTask(task);
    const codec = this.links.codecs?.[task.type]?.payload;
    const size = orElse(() => encodeValue(task.payload, codec, 'payload').bytes?.length ?? 0, 0);
    return [withNumericCost(task), task.files === undefined || isArray ? size : Infinity];
  }

  private explain(cause: unknown): PartialEnqueueError {
    const { stored, unknown } = this;
    const count = stored.length;
    const own = cause instanceof PenstockError ? cause : undefined;
    const code = own?.code ?? (this.links.signal?.aborted ? 'CANCELLED' : 'UNKNOWN');
    const doubt = unknown === 0 ? '' : `, and the next ${unknown} may be`;
    const message = `enqueueAll stopped at tasks[${count}]; ${count} tasks are stored${doubt}: ${reportError(cause).message}`;
    const { field, limit, retryAfter } = (inTask(count, own) ?? {}) as Partial<PenstockError>;
    return new PartialEnqueueError(code, message, { field, limit, retryAfter, cause }, stored, unknown);
  }
}
