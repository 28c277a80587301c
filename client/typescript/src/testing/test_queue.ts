import { AssertionError } from 'node:assert';
import { AsyncLocalStorage } from 'node:async_hooks';
import { on } from 'node:events';
import { inspect, isDeepStrictEqual } from 'node:util';
import { Client } from '../client';
import { invalidField, PenstockError, shown } from '../errors';
import type * as api from '../gen/messages';
import { brand } from '../identity';
import { selectorOf, type Selector } from '../lookup';
import type { Outcomes } from '../many/wait_all';
import { checkOptions } from '../options';
import { decodeValue, encodeValue, type Codecs } from '../payload';
import { defaultEndpoint } from '../rpc/endpoint';
import { toMillis, type Span } from '../span';
import type { Items } from '../steps/types';
import type { TaskArguments, TaskDefinition } from '../task_definition';
import { toTask } from '../task_spec';
import type { AnyTasks, CallSettings, NewTask, Task, TaskMap } from '../task_types';
import { Worker } from '../worker/worker';
import { InlineRun } from './inline_run';
import { toRecorded, type RecordedTask } from './recorded';
import { copyOf, notModeled, TaskStore, type StoredTask } from './task_store';

export interface TestQueueOptions<Types extends TaskMap<Types> = AnyTasks> {
  /** The application's client, whose calls come here until `close`. Default: a new one. */
  client?: Client<Types>;
  /** Its handlers, middleware and hooks run the tasks. It is not started. */
  worker?: Worker<Types>;
  /** Every enqueue runs until idle before it resolves. */
  inline?: boolean;
}

/** Replaces the broker in a unit test: records enqueues, and runs them with a worker's handlers on request. */
export class TestQueue<Types extends TaskMap<Types> = AnyTasks> {
  static {
    brand(this, 'TestQueue');
  }

  readonly client: Client<Types>;
  readonly #store = new TaskStore();
  readonly #worker: ReturnType<Worker['parts']> | undefined;
  readonly #codecs: Codecs | undefined;
  readonly #intercepted: string[];
  /** Set for the code that a run calls, so that an inline enqueue in a handler does not wait for that handler. */
  readonly #enclosing = new AsyncLocalStorage<{ run?: InlineRun }>();
  #lastRun: Promise<unknown> = Promise.resolve();
  #started = false;

  constructor(options: TestQueueOptions<Types> = {}) {
    checkOptions(options, ['client', 'worker', 'inline']);
    const { worker, inline = false } = options;
    if ((inline || worker !== undefined) && !(worker instanceof Worker)) {
      throw invalidField('worker', `must be a Worker, got ${shown(worker)}`);
    }
    this.#worker = worker?.parts();
    this.client =
      options.client ?? new Client({ endpoint: defaultEndpoint, tls: false, codecs: this.#worker?.settings.codecs });
    if (Object.hasOwn(this.client, 'add'))
      throw invalidField('client', 'belongs to another TestQueue; close that first');
    this.#codecs = this.client['codecs'];
    const methods = this.#clientMethods(inline);
    // A client of our own must never reach a real broker.
    this.#intercepted = options.client === undefined ? [] : Object.keys(methods);
    Object.assign(this.client, methods);
  }

  /** The tasks enqueued so far, in order, whether they have run or not. Follow-up tasks are included. */
  enqueued<Payload extends TaskArguments, Result>(definition: TaskDefinition<Payload, Result>): RecordedTask<Payload>[];
  enqueued(type?: string): RecordedTask[];
  enqueued(target?: string | { type: string }): RecordedTask[] {
    const tasks = [...this.#store.tasks.values()].filter(
      ({ spec }) => target === undefined || spec.type === typeOf(target),
    );
    return tasks.map(({ spec }) => toRecorded(spec, this.#codecs, this.#store.files));
  }

  /** Returns the first task of this type, with an equal payload if one is given. Throws if there is none. */
  assertEnqueued<Payload extends TaskArguments, Result>(
    definition: TaskDefinition<Payload, Result>,
    payload?: Payload,
  ): RecordedTask<Payload>;
  assertEnqueued(type: string, payload?: unknown): RecordedTask;
  assertEnqueued(target: string | { type: string }, payload?: unknown): RecordedTask {
    const type = typeOf(target);
    const expected = payload === undefined ? undefined : this.#asReceived(type, payload);
    const found = this.enqueued(type).find(
      (task) => payload === undefined || isDeepStrictEqual(task.payload, expected),
    );
    if (found !== undefined) return found;
    const show = (type: string, payload: unknown): string =>
      payload === undefined ? type : `${type} ${inspect(payload, { depth: 8 })}`;
    const actual = this.enqueued().map((task) => `\n  ${show(task.type, task.payload)}`);
    throw new AssertionError({
      message: `expected the task ${show(type, expected)}; enqueued tasks:${actual.join('') || ' none'}`,
    });
  }

  /**
   * Runs all tasks that are due, with their follow-up tasks and retries. Retries do not wait. If a task has died, it
   * rejects at the end with the code `ABORTED` and the handler's error as the `cause`.
   */
  async runUntilIdle(): Promise<void> {
    const enclosing = this.#enclosing.getStore()?.run;
    if (enclosing !== undefined) return enclosing.untilIdle();
    const next = (): Promise<void> => this.#enclosing.run({}, () => this.#run());
    const run = this.#lastRun.then(next);
    this.#lastRun = Promise.allSettled([run]);
    await run;
  }

  /** Moves the queue's clock, so that delayed and snoozed tasks become due. It does not run them. */
  advance(by: Span): void {
    const millis = toMillis(by, 'by');
    if (millis < 0) throw invalidField('by', `must not be negative, got ${shown(by)}`);
    this.#store.advance(millis);
  }

  /** Runs the stop hooks if tasks have run, and gives the application's client back. */
  async close(): Promise<void> {
    const errors: unknown[] = [];
    if (this.#started) {
      this.#started = false;
      await this.#worker!.registry.hooks.stop((error) => errors.push(error));
    }
    for (const name of this.#intercepted.splice(0)) Reflect.deleteProperty(this.client, name);
    this.#store.changes.emit('close');
    this.#enclosing.disable();
    if (errors.length > 0) throw errors[0];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #run(): Promise<void> {
    if (this.#worker === undefined) throw invalidField('worker', 'is required to run tasks: new TestQueue({ worker })');
    const { registry, settings } = this.#worker;
    const scope = this.#enclosing.getStore()!;
    const run = (scope.run = new InlineRun(this.#store, registry, settings));
    try {
      if (!this.#started) await registry.hooks.start();
      this.#started = true;
      await run.untilIdle();
    } finally {
      scope.run = undefined;
    }
    if (run.errors.length > 0) throw run.errors[0];
  }

  #asReceived(type: string, payload: unknown): unknown {
    const codec = this.#codecs?.[type]?.payload;
    const { bytes = '', contentType = '' } = encodeValue(payload, codec, 'payload');
    return decodeValue(Buffer.from(bytes), contentType, codec);
  }

  #task(selector: Selector): Promise<StoredTask> {
    const task = this.#store.find(selector);
    const name = 'taskId' in selector ? selector.taskId : `with the unique key ${shown(selector.uniqueKey)}`;
    return task ? Promise.resolve(task) : Promise.reject(notFound(name));
  }

  async *#watch(selector: Selector, signal: AbortSignal | undefined): AsyncGenerator<Task, void, undefined> {
    const stored = await this.#task(selector);
    signal?.throwIfAborted();
    const changes = on(this.#store.changes, stored.taskId, { close: ['close'], ...(signal && { signal }) });
    try {
      for (let task = copyOf(stored); ;) {
        yield toTask(task, this.#codecs);
        if (task.endTime !== undefined) return;
        const next = await changes.next();
        if (next.done) throw new PenstockError('CANCELLED', `the TestQueue closed before task ${task.taskId} finished`);
        [task] = next.value as [api.Task];
      }
    } catch (error) {
      signal?.throwIfAborted();
      throw error;
    } finally {
      await changes.return?.();
    }
  }

  /** Every call of a client reaches the network through one of these. */
  #clientMethods(inline: boolean): object {
    /** Those of `enqueueAll` calls, which must not take the error of a run for a rejected request. */
    const runsLater = new WeakSet<CallSettings>();
    const add: Client['add'] = (specs, options, reject, resolve) => {
      options?.signal?.throwIfAborted();
      const results = this.#store.add(specs);
      if (inline && !runsLater.has(options!)) this.runUntilIdle().then(() => resolve(results, 0), reject);
      else resolve(results, 0);
    };
    const sendUnary: Client['sendUnary'] = (spec, options) =>
      new Promise((resolve, reject) => add([spec], options, reject, (results) => resolve(results[0])));
    const original = this.client.enqueueAll.bind(this.client) as Client['enqueueAll'];
    const enqueueAll = async (tasks: Items<NewTask>, given: CallSettings = {}): Promise<unknown> => {
      const options = { ...given };
      runsLater.add(options);
      const enqueued = await original(tasks, options);
      if (inline) await this.runUntilIdle();
      return enqueued;
    };
    const sendToOutbox: Client['sendToOutbox'] = async (specs, uids) => {
      const results = this.#store.add(specs, uids);
      if (inline) await this.runUntilIdle();
      return results;
    };
    const fileCalls: Client['fileCalls'] = () => this.#store.files.calls;
    const invalidate: Client['invalidate'] = () => Promise.resolve(false);
    const finished: Client['finished'] = async (selector) => {
      const task = await this.#task(selector);
      if (!this.#store.unfinished.has(task)) return task;
      const remedy = task.state === 'scheduled' ? 'advance() and runUntilIdle()' : 'runUntilIdle()';
      throw new PenstockError(
        'FAILED_PRECONDITION',
        `task ${task.taskId} is ${task.state}; first call ${remedy} with a worker for the queue '${task.spec.queue}'`,
      );
    };
    const allFinished: Client['allFinished'] = async (ids) => {
      const outcomes: Outcomes = new Map();
      for (const taskId of ids) {
        const exists = this.#store.find({ taskId }) !== undefined;
        outcomes.set(taskId, exists ? await finished({ taskId }, {}) : notFound(taskId));
      }
      return outcomes;
    };
    const get: Client['get'] = async (target) => toTask(await this.#task(selectorOf(target)), this.#codecs);
    const watch: Client['watch'] = (target, options?: { signal?: AbortSignal }) => {
      checkOptions(options ?? {}, ['signal']);
      return this.#watch(selectorOf(target), options?.signal);
    };
    const { outputs } = this.#store;
    const outputResponses: Client['outputResponses'] = async function* (request) {
      const { afterPosition, ...selector } = request();
      const task = await finished(selector, {});
      const { entries } = outputs.get(task.taskId)!;
      if (afterPosition > entries.length)
        throw new PenstockError('OUT_OF_RANGE', `the stream has only ${entries.length} entries`);
      yield { response: { taskId: task.taskId, entries: entries.slice(afterPosition), task } };
    };
    const other = (): never => {
      throw notModeled('calls other than enqueues, waits, get, watch, stream, openFile, download and fileLink');
    };
    const unmodeled = { settings: other, subscribe: other };
    return {
      add,
      sendUnary,
      sendOrSpool: sendUnary,
      enqueueAll,
      sendToOutbox,
      fileCalls,
      invalidate,
      finished,
      allFinished,
      get,
      watch,
      outputResponses,
      ...unmodeled,
    };
  }
}

function notFound(name: string): PenstockError {
  return new PenstockError('NOT_FOUND', `task ${name} not found`);
}

function typeOf(target: string | { type: string }): string {
  if (typeof target === 'string') return target;
  // The payload and options of a prepared task would not be compared.
  if ('payload' in target)
    throw invalidField('definition', 'pass the definition and the payload, not definition.with(payload)');
  return target.type;
}
