// Stores any number of tasks in order, in atomic requests.
import type { EnqueuedTask } from '../client';
import { withNumericCost } from '../costs/check';
import { enqueueThrough, type EnqueueMiddleware } from '../enqueue_middleware';
import { inTask, invalidField, PenstockError, shown } from '../errors';
import { untilAborted } from '../files/calls';
import { deferStreamErrors, needsUpload } from '../files/inputs';
import { encodeTaskSpec, type TaskSpecInit } from '../gen/messages';
import { encodeValue, type Codecs } from '../payload';
import { withOwnPayload } from '../propagation/descendants';
import type { Items } from '../steps/types';
import { checkIsTask, uploadableSpecOf } from '../task_spec';
import type { NewTask } from '../task_types';
import { Writer } from '../wire';
import { orElse, reportError } from '../worker/error_report';
import { outcomeOf } from './outcome';
import { PartialEnqueueError } from './partial_enqueue';

const requestTasksMax = 1000;
const requestBytesMax = 1 << 20;

export interface EnqueueAllLinks {
  middleware: readonly EnqueueMiddleware[];
  codecs: Codecs | undefined;
  signal: AbortSignal | undefined;
  /** One atomic request. A `divisible` one does not wait for room in a queue. */
  send: (specs: readonly TaskSpecInit[] & { divisible: boolean }) => Promise<EnqueuedTask[]>;
  /** Uploads the task's files, and then calls `send`. */
  withUploads: (spec: TaskSpecInit, send: () => Promise<void>) => Promise<void>;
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
      throw this.explain(error);
    }
  }

  private async storeThroughMiddleware(tasks: Items<NewTask>): Promise<void> {
    const { stored } = this;
    for await (const chunk of this.chunksOf(tasks, (task) => this.estimate(task))) {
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
    for await (const specs of this.chunksOf(tasks, (task) => this.encode(task))) {
      if (needsUpload(specs[0]!)) await this.links.withUploads(specs[0]!, () => this.send(specs));
      else await this.send(specs);
    }
  }

  /** Halves a rejected request, until only the first unacceptable task is left. */
  private async send(specs: readonly TaskSpecInit[]): Promise<void> {
    this.links.signal?.throwIfAborted();
    try {
      this.stored.push(...(await this.links.send(Object.assign([...specs], { divisible: specs.length > 1 }))));
      this.unknown = 0;
    } catch (error) {
      const outcome = outcomeOf(error);
      if (outcome === 'unknown') this.unknown = specs.length;
      if (outcome !== 'rejected' || specs.length === 1) throw error;
      const half = specs.length >> 1;
      await this.send(specs.slice(0, half));
      await this.send(specs.slice(half));
    }
  }

  /** If the iterator or `measure` throws, the tasks before that one are still yielded. */
  private async *chunksOf<Item>(
    tasks: Items<NewTask>,
    measure: (task: NewTask) => [item: Item, bytes: number],
  ): AsyncIterable<Item[]> {
    let chunk: Item[] = [];
    let bytes = 0;
    try {
      for await (const task of tasks) {
        this.links.signal?.throwIfAborted();
        const [item, size] = measure(task);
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

  /** A task with uploads gets a request of its own, so that its streams are read before the iterator continues. */
  private encode(task: NewTask): [TaskSpecInit, number] {
    const spec = withOwnPayload(uploadableSpecOf(task, this.links.codecs));
    this.scratch.pos = 0;
    encodeTaskSpec(this.scratch, spec);
    return [spec, needsUpload(spec) ? Infinity : this.scratch.pos];
  }

  /** Bounds the memory of the tasks that middleware gets at once. It may still make a payload encodable. */
  private estimate(task: NewTask): [NewTask, number] {
    checkIsTask(task);
    const codec = this.links.codecs?.[task.type]?.payload;
    const size = orElse(() => encodeValue(task.payload, codec, 'payload').bytes?.length ?? 0, 0);
    return [withNumericCost(task), task.files === undefined ? size : Infinity];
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
