import { Bulk, Queues, Schedules, Throttles } from './admin';
import { EnqueueStreams } from './enqueue_stream';
import { checkOptions, invalidField, PenstockError, withField } from './errors';
import { Feeds } from './feed';
import {
  encodeTaskSpec,
  taskServiceCancelTask,
  taskServiceCreateResultLink,
  taskServiceDeleteTask,
  taskServiceExplainTask,
  taskServiceGetTask,
  taskServiceListTaskLogLines,
  taskServiceListTasks,
  taskServiceRerunTask,
  taskServiceRetryTask,
  taskServiceSubscribeTasks,
  taskServiceUpdateTask,
  taskServiceWatchTask,
  type EnqueueResult,
  type TaskSpecInit,
} from './gen/messages';
import { findUnaryMethod } from './generic/method';
import type { JsonObject, JsonRequest } from './generic/types';
import type { Links } from './links';
import { Pages, type PageOptions } from './pages';
import { decodeValue, encodeValue, type Codecs } from './payload';
import { Calls } from './rpc/calls';
import { Channel, type ChannelOptions } from './rpc/channel';
import { toEndpoints, type TlsOptions } from './rpc/endpoint';
import { onAbort } from './rpc/stops';
import { findToken, Token, type TokenOptions } from './rpc/token';
import { toMillis, type Span } from './span';
import { addOptions, protoName, toSpec, toTask } from './task_spec';
import type {
  AnyTasks,
  CallSettings,
  EnqueueOptions,
  Explanation,
  NewTask,
  PayloadOf,
  ResultLink,
  ResultOf,
  SubscriptionUpdate,
  Task,
  TaskChange,
  TaskFilter,
  TaskLog,
  TaskMap,
  TaskState,
} from './task_types';
import { traceSend } from './tracing';
import { Waits } from './waits';
import { randomUUID } from 'node:crypto';

export interface ClientOptions extends TokenOptions {
  /** The broker's host:port, or those of a cluster's brokers. Default: `PENSTOCK_ENDPOINT`, or else 127.0.0.1:7420. */
  endpoint?: string | readonly string[];
  /** For a broker with TLS; `{}` checks its certificate with the authorities that Node knows. */
  tls?: TlsOptions;
  /** How long a call may take, unless it says otherwise. Default 30 s. */
  timeout?: Span;
  /** Calls fail at once while the broker cannot be reached. Default: they wait for it until their timeout. */
  failFast?: boolean;
  /** Codecs of types of tasks that are neither JSON nor bytes. */
  codecs?: Codecs;
  /** Bytes of tasks that may be on their way; further enqueues wait for room. Default 16 MiB. */
  inFlightBytes?: number;
}

/** A task that the broker has. */
export class EnqueuedTask<Result = unknown> {
  readonly #client: Client<never>;

  /** @internal */
  constructor(
    client: Client<never>,
    readonly id: string,
    /** Nothing was enqueued: the task `id` has the same unique key. */
    readonly duplicate: boolean,
    /** And it has become what this task was to be. */
    readonly replaced: boolean,
  ) {
    this.#client = client;
  }

  /** Waits for what its handler returns; as `Client.result`. */
  result(options?: CallSettings): Promise<Result> {
    return this.#client.result<Result>(this.id, options);
  }
}

/**
 * How a service hands over work, and learns what became of it. It connects when it is needed, and keeps the process
 * alive only while a call is under way.
 */
export class Client<Types extends TaskMap<Types> = AnyTasks> {
  /** Settings and limits of queues, pauses, and FIFO keys. */
  readonly queues: Queues;
  /** Tasks made by the clock. */
  readonly schedules: Schedules;
  /** How many tasks run at once, and start in a time. */
  readonly throttles: Throttles;
  /** Changes of all tasks that a filter names. */
  readonly bulk: Bulk;
  private readonly timeout: number;
  private readonly codecs: Codecs | undefined;
  private readonly calls: Calls;
  private readonly streams: EnqueueStreams;
  private readonly waits: Waits;
  private readonly feeds: Feeds;

  constructor(options: ClientOptions = {}) {
    checkOptions(options, ['endpoint', 'tls', 'token', 'tokenFile', 'timeout', 'failFast', 'codecs', 'inFlightBytes']);
    this.timeout = toMillis(options.timeout ?? 30_000, 'timeout');
    this.codecs = options.codecs;
    const failFast = options.failFast ?? false;
    const source = findToken(options);
    const connection: ChannelOptions = {
      endpoints: toEndpoints(options.endpoint),
      tls: options.tls,
      token: source && new Token(source),
      reconnect: { min: 50, max: 5000 },
    };
    const channel = new Channel(connection);
    this.calls = new Calls(channel, failFast);
    this.streams = new EnqueueStreams(channel, failFast, options.inFlightBytes ?? 16 << 20);
    this.waits = new Waits(channel, this.calls, connection, failFast);
    this.feeds = new Feeds(channel, failFast);
    const links: Links = { calls: this.calls, codecs: this.codecs, settings: (call) => this.settings(call) };
    this.queues = new Queues(links);
    this.schedules = new Schedules(links);
    this.throttles = new Throttles(links);
    this.bulk = new Bulk(links);
  }

  /** Enqueues a task. Once it resolves, the task is safe on the broker's disk. */
  enqueue<Type extends keyof Types & string>(
    queue: string,
    type: Type,
    ...rest: undefined extends PayloadOf<Types, Type>
      ? [payload?: PayloadOf<Types, Type>, options?: EnqueueOptions]
      : [payload: PayloadOf<Types, Type>, options?: EnqueueOptions]
  ): Promise<EnqueuedTask<ResultOf<Types, Type>>>;
  enqueue(queue: string, type: string, payload?: unknown, options?: EnqueueOptions): Promise<EnqueuedTask<never>> {
    return new Promise((resolve, reject) => {
      const spec = toSpec(queue, type, payload, options, this.codecs);
      const span = traceSend(queue, type, 1);
      if (span === undefined) {
        this.add([spec], options, reject, (results, first) => resolve(this.enqueued(results[first]!)));
        return;
      }
      spec.headers = { ...span.headers, ...spec.headers };
      const fail = (error: Error): void => {
        span.end(error);
        reject(error);
      };
      this.addTraced([spec], options, fail, (results, first) => {
        span.end(undefined, results[first]!.taskId);
        resolve(this.enqueued(results[first]!));
      });
    });
  }

  /** Enqueues 1 to 10,000 tasks: all or none. */
  enqueueMany(tasks: readonly NewTask<Types>[], options?: CallSettings): Promise<EnqueuedTask[]> {
    return new Promise((resolve, reject) => {
      if (!Array.isArray(tasks) || tasks.length === 0 || tasks.length > 10_000) {
        throw invalidField('tasks', 'must be an array of 1 to 10,000 tasks');
      }
      const specs = (tasks as readonly NewTask[]).map((task, index) => {
        try {
          return toSpec(task.queue, task.type, task.payload, task, this.codecs);
        } catch (error) {
          throw inTask(index, error);
        }
      });
      const span = traceSend(specs[0]!.queue!, specs[0]!.type!, specs.length);
      if (span !== undefined) for (const spec of specs) spec.headers = { ...span.headers, ...spec.headers };
      const fail = (error: Error): void => {
        span?.end(error);
        reject(error);
      };
      this.addTraced(specs, options, fail, (results, first) => {
        span?.end(undefined);
        resolve(results.slice(first, first + specs.length).map((result) => this.enqueued(result)));
      });
    });
  }

  /**
   * Waits until a task is completed, and resolves with what its handler returned. Rejects with the code `ABORTED` if the
   * task is dead, `CANCELLED`, `NOT_FOUND`, or `DEADLINE_EXCEEDED` if it is not finished in time. Default timeout: none.
   */
  async result<Result = unknown>(taskId: string, options: CallSettings = {}): Promise<Result> {
    const task = await this.finished(taskId, options);
    if (task.state === 'completed') {
      return decodeValue(task.result, task.resultContentType, this.codecs?.[task.spec?.type ?? '']?.result) as Result;
    }
    const error = task.attempts.findLast((attempt) => attempt.error !== undefined)?.error;
    if (task.state === 'dead') {
      const why = error === undefined ? '' : `: ${error.type === '' ? '' : `${error.type}: `}${error.message}`;
      throw new PenstockError('ABORTED', `task ${taskId} is dead (${task.deadReason?.replaceAll('_', ' ')})${why}`);
    }
    const why = task.cancelReason === '' ? '' : `: ${task.cancelReason}`;
    throw new PenstockError('CANCELLED', `task ${taskId} was cancelled${why}`);
  }

  /** Waits until a task is finished, however it ended. `DEADLINE_EXCEEDED`: not in time. Default timeout: none. */
  async wait(taskId: string, options: CallSettings = {}): Promise<Task> {
    return toTask(await this.finished(taskId, options), this.codecs);
  }

  async get(taskId: string, options: CallSettings & { includePayload?: boolean } = {}): Promise<Task> {
    const request = { taskId, includePayload: options.includePayload ?? false };
    const { task } = await this.calls.ask(taskServiceGetTask, request, this.settings(options));
    return toTask(task!, this.codecs);
  }

  /** A link at which anybody may read the task's result without a token. Default lifetime: 24 h. */
  async resultLink(taskId: string, options: CallSettings & { lifetime?: Span } = {}): Promise<ResultLink> {
    const request = { taskId, lifetime: options.lifetime };
    const { url, expireTime } = await this.calls.ask(taskServiceCreateResultLink, request, this.settings(options));
    return { url, expireTime: expireTime! };
  }

  /** The task as it is, and after every change, until it is finished. */
  async *watch(taskId: string, options: { signal?: AbortSignal } = {}): AsyncGenerator<Task, void, undefined> {
    for await (const { response } of this.feeds.read(taskServiceWatchTask, { taskId }, options.signal)) {
      const task = toTask(response.task!, this.codecs);
      yield task;
      if (isFinished(task.state)) return;
    }
  }

  /**
   * Tasks of a queue as they finish. The first update has no tasks: it says that from now on none is missed. The
   * queue must exist.
   */
  async *subscribe(
    queue: string,
    options: { type?: string; states?: readonly TaskState[]; signal?: AbortSignal } = {},
  ): AsyncGenerator<SubscriptionUpdate, void, undefined> {
    const request = { queue, type: options.type, states: options.states };
    for await (const { response, again } of this.feeds.read(taskServiceSubscribeTasks, request, options.signal)) {
      const tasks = response.events.map(({ taskId, state, ...rest }) => ({ id: taskId, state: state!, ...rest }));
      yield { tasks, missed: response.missed, gap: again };
    }
  }

  /** Cancels a task: true if it is cancelled, false if it runs and was asked to stop. */
  async cancel(taskId: string, options: CallSettings & { reason?: string } = {}): Promise<boolean> {
    const request = { taskId, reason: options.reason };
    return (await this.calls.ask(taskServiceCancelTask, request, this.settings(options))).state === 'cancelled';
  }

  /** Runs a scheduled or retryable task now, or a dead one again. */
  async retry(taskId: string, options?: CallSettings): Promise<void> {
    await this.calls.ask(taskServiceRetryTask, { taskId }, this.settings(options));
  }

  /** Enqueues the input of a finished task once more, and returns the new task. */
  async rerun(taskId: string, options?: CallSettings): Promise<EnqueuedTask> {
    const request = { taskId, requestId: randomUUID() };
    const made = await this.calls.ask(taskServiceRerunTask, request, this.settings(options));
    return this.enqueued({ taskId: made.taskId, duplicate: false, replaced: false });
  }

  /** Changes a task that waits, and returns its new revision. */
  async update(
    taskId: string,
    change: TaskChange,
    options?: CallSettings,
  ): Promise<{ revision: number; runTime: Date }> {
    const { queue, payload, clear, revision, ...rest } = change;
    const spec: TaskSpecInit = { queue };
    if (payload !== undefined) {
      const { bytes, contentType } = encodeValue(payload, undefined, 'payload');
      Object.assign(spec, { payload: bytes, contentType });
    }
    addOptions(spec, rest);
    const named = Object.keys(spec).filter((name) => spec[name as keyof TaskSpecInit] !== undefined);
    const paths = [...named, ...(clear ?? [])].map(protoName);
    const request = { taskId, spec, revision, updateMask: { paths } };
    const response = await this.calls.ask(taskServiceUpdateTask, request, this.settings(options));
    return { revision: response.revision, runTime: response.runTime! };
  }

  /** Deletes a task that waits, is dead or is cancelled. */
  async delete(taskId: string, options?: CallSettings): Promise<void> {
    await this.calls.ask(taskServiceDeleteTask, { taskId }, this.settings(options));
  }

  /** Why a task does not run, how many are before it, and when it may start. */
  async explain(taskId: string, options?: CallSettings): Promise<Explanation> {
    const { state, ...rest } = await this.calls.ask(taskServiceExplainTask, { taskId }, this.settings(options));
    return { state: state!, ...rest };
  }

  /** Tasks that fit a filter: `await` gives a page, `for await` all of them. */
  list(filter: TaskFilter, options: PageOptions = {}): Pages<Task> {
    return new Pages(options, async ({ pageSize, pageToken }) => {
      const request = { filter, pageSize, pageToken };
      const page = await this.calls.ask(taskServiceListTasks, request, this.settings(options));
      return { items: page.tasks.map((task) => toTask(task, this.codecs)), nextPageToken: page.nextPageToken };
    });
  }

  /** What the handlers of a task logged. */
  log(taskId: string, options: CallSettings & { afterPosition?: number } = {}): Promise<TaskLog> {
    const request = { taskId, afterPosition: options.afterPosition };
    return this.calls.ask(taskServiceListTaskLogLines, request, this.settings(options));
  }

  /**
   * Calls any unary RPC by name, such as `AdminService.ListWorkers`, with objects in proto3 JSON form.
   *
   * An unknown or streaming method and an invalid request reject with `INVALID_ARGUMENT` before anything is sent. If the
   * connection breaks during the call, only a method that the API declares idempotent is retried. Any other rejects with
   * `UNAVAILABLE` and may have taken effect.
   */
  async call<Response = JsonObject>(
    method: string,
    request: JsonRequest = {},
    options: CallSettings = {},
  ): Promise<Response> {
    checkOptions(options, ['timeout', 'signal']);
    const found = findUnaryMethod(method);
    // Any method may wait in the broker, as WaitTask does, and must not hold up other calls meanwhile.
    const settings = { ...this.settings(options), once: !found.idempotent, waits: true };
    return (await this.calls.ask(found, request, settings)) as Response;
  }

  /** Disconnects. Calls that are under way fail with `CANCELLED`. */
  close(): Promise<void> {
    this.feeds.close();
    this.streams.close();
    this.waits.close();
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private settings(options: CallSettings | undefined): { timeout: number; signal: AbortSignal | undefined } {
    const timeout = options?.timeout === undefined ? this.timeout : toMillis(options.timeout, 'timeout');
    return { timeout, signal: options?.signal };
  }

  private async finished(taskId: string, { timeout, signal }: CallSettings): ReturnType<Waits['wait']> {
    const time = timeout === undefined ? Infinity : toMillis(timeout, 'timeout');
    const task = await this.waits.wait(taskId, time, signal);
    if (isFinished(task.state)) return task;
    throw new PenstockError('DEADLINE_EXCEEDED', `task ${taskId} is not finished yet: it is ${task.state}`);
  }

  private enqueued<Result>({ taskId, duplicate, replaced }: EnqueueResult): EnqueuedTask<Result> {
    return new EnqueuedTask<Result>(this as unknown as Client<never>, taskId, duplicate, replaced);
  }

  /** As `add`, and fails instead of throwing, so that the span ends. */
  private addTraced(...[specs, options, fail, resolve]: Parameters<Client['add']>): void {
    try {
      this.add(specs, options, fail, resolve);
    } catch (error) {
      fail(error as Error);
    }
  }

  /** Enqueues tasks in one call, once there is room for it. Throws if one of them cannot be written. */
  private add(
    specs: readonly TaskSpecInit[],
    options: CallSettings | undefined,
    reject: (error: Error) => void,
    resolve: (results: readonly EnqueueResult[], first: number) => void,
  ): void {
    const { timeout, signal } = this.settings(options);
    const stream = this.streams.for(specs);
    if (!stream.full) return this.send(specs, timeout, signal, reject, resolve);
    const begin = performance.now();
    stream.whenRoom(specs, () => {
      const left = timeout - (performance.now() - begin);
      try {
        this.send(specs, Math.max(0, left), signal, reject, resolve);
      } catch (error) {
        reject(error as Error);
      }
    });
  }

  private send(
    specs: readonly TaskSpecInit[],
    timeout: number,
    signal: AbortSignal | undefined,
    reject: (error: Error) => void,
    resolve: (results: readonly EnqueueResult[], first: number) => void,
  ): void {
    signal?.throwIfAborted();
    const alone = specs.length === 1;
    const encode = (w: Parameters<typeof encodeTaskSpec>[0], index: number): void => {
      try {
        encodeTaskSpec(w, specs[index]!);
      } catch (error) {
        throw alone ? error : inTask(index, error);
      }
    };
    const call = this.streams.for(specs).add(specs.length, encode, timeout, (error, results, first) => {
      signal?.removeEventListener('abort', abort);
      if (error === undefined) resolve(results, first);
      else reject(alone ? ofOneTask(error) : error);
    });
    const abort = (): void => {
      call.done = undefined;
      reject(signal!.reason as Error);
    };
    onAbort(signal, abort);
  }
}

function isFinished(state: TaskState | undefined): boolean {
  return state === 'completed' || state === 'cancelled' || state === 'dead';
}

/** An error about one of several tasks. */
function inTask(index: number, error: unknown): unknown {
  if (!(error instanceof PenstockError) || error.field === undefined) return error;
  return withField(error, `tasks[${index}].${error.field}`, `tasks[${index}].${error.message}`);
}

/** For the caller of one task its field is `payload`, not `tasks[0].payload`. */
function ofOneTask(error: PenstockError): PenstockError {
  const prefix = 'tasks[0].';
  if (!error.field?.startsWith(prefix)) return error;
  const message = error.message.startsWith(prefix) ? error.message.slice(prefix.length) : error.message;
  return withField(error, error.field.slice(prefix.length), message);
}
