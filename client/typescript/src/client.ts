import { Bulk, Queues, Schedules, Throttles } from './admin';
import { checkFixedKey } from './cache/policy';
import { resolveCached, toLookup, type ResultSource } from './cache/results';
import type { CacheKeys, CacheLookup, Fetched } from './cache/types';
import { deleteTasks, previewDeletion } from './deletion';
import { withNumericCost } from './costs/check';
import { enqueueThrough, type EnqueueMiddleware } from './enqueue_middleware';
import { EnqueueStreams } from './enqueue_stream';
import { inTask, invalidField, PenstockError, shown, withField } from './errors';
import { checkNotExiting } from './exit_warning';
import { Feeds, type Told } from './feed';
import { fileMethods, type FileCalls } from './files/calls';
import { downloadTo } from './files/destination';
import { openStored } from './files/download';
import { selectFile } from './files/handle';
import { InputUploads } from './files/input_uploads';
import { abandonStreams, deferStreamErrors, needsUpload, refuseFiles, refuseUploads } from './files/inputs';
import type { FileDestination, FileOptions, OpenedFile, TaskFile } from './files/types';
import {
  encodeTaskSpec,
  outputServiceCreateStreamLink,
  outputServiceStreamOutput,
  taskServiceCancelTask,
  taskServiceCreateResultLink,
  taskServiceEnqueue,
  taskServiceExplainTask,
  taskServiceGetCachedResult,
  taskServiceGetTask,
  taskServiceInvalidateCache,
  taskServiceListTaskLogLines,
  taskServiceListTasks,
  taskServiceRerunTask,
  taskServiceRetryTask,
  taskServiceSearchTasks,
  taskServiceSubscribeTasks,
  taskServiceUpdateTask,
  taskServiceWatchTask,
  workflowServiceGetWorkflow,
  workflowServiceRetryWorkflow,
  workflowServiceSignalTask,
  type EnqueueResult,
  type InvalidateCacheRequestInit,
  type Task as TaskMessage,
  type TaskSpecInit,
} from './gen/messages';
import { findUnaryMethod } from './generic/method';
import type { JsonObject, JsonRequest } from './generic/types';
import { brand } from './identity';
import type { Links } from './links';
import { selectorOf, type Selector } from './lookup';
import { checkIterable, EnqueueAll } from './many/enqueue_all';
import { outcomeOf } from './many/outcome';
import { idOf, waitForAll, type Outcomes } from './many/wait_all';
import { addChanges } from './masks';
import { checkConditions, checkOptions, isRecord, type AnyShape } from './options';
import { inserterFor } from './outbox/drivers';
import { toRow } from './outbox/row';
import type { OutboxOptions, OutboxRow, Transaction } from './outbox/types';
import { isUid, newUid } from './outbox/uid';
import { readOutput, type OutputSource } from './output/reader';
import type { OutputEvent, StreamOptions } from './output/types';
import { Pages, type PageOptions } from './pages';
import { checkCodecs, decodeValue, encodeValue, Raw, type Codecs } from './payload';
import { withOwnPayload } from './propagation/descendants';
import { checkAvailable } from './unavailable_result';
import { Calls, type CallOptions } from './rpc/calls';
import { Channel, type ChannelOptions } from './rpc/channel';
import { toEndpoints, type TlsOptions } from './rpc/endpoint';
import { onAbort } from './rpc/stops';
import { choosesPlaintext, findTls } from './rpc/tls';
import { findToken, protectToken, Token, type TokenOptions } from './rpc/token';
import * as shapes from './shapes';
import { toMillis, type Span } from './span';
import { openSpool, type Spool } from './spool/spool';
import type { SpoolOptions, SpoolStatus } from './spool/types';
import type { Items } from './steps/types';
import type { PreparedTask, TaskArguments, TaskDefinition } from './task_definition';
import { checkIsTask, protoName, specOf, toSpec, toTask, uploadableSpecOf } from './task_spec';
import type {
  AnyCost,
  AnyTasks,
  CallSettings,
  Deletion,
  EnqueueOptions,
  Explanation,
  Given,
  NewTask,
  PayloadOf,
  ResultLink,
  ResultOf,
  SubscriptionUpdate,
  Task,
  TaskChange,
  TaskFilter,
  TaskKey,
  TaskLog,
  TaskMap,
  TaskSearch,
  TaskState,
  TaskTarget,
} from './task_types';
import { performance } from './timers';
import { traceSend } from './tracing';
import { sharedDeadline } from './upsert';
import { Waits } from './waits';
import type { Method } from './wire';
import { toStatus } from './workflows/status';
import type { SignalTarget, WorkflowStatus } from './workflows/types';
import { Workflow, type WorkflowRunOptions } from './workflows/workflow';
import { randomUUID } from 'node:crypto';

export interface ClientOptions extends TokenOptions, SpoolOptions {
  /** The broker's host:port, or those of a cluster's brokers. Default: `PENSTOCK_ENDPOINT`, or else 127.0.0.1:7420. */
  endpoint?: string | readonly string[];
  /** `true` or `{}` uses the system's root certificates, and `false` plaintext. Default: the `PENSTOCK_TLS*` variables. */
  tls?: boolean | TlsOptions;
  /** How long a call may take, unless it says otherwise. Default 30 s. */
  timeout?: Span;
  /** Calls fail at once while the broker cannot be reached. Default: they wait for it until their timeout. */
  failFast?: boolean;
  /** Codecs of types of tasks that are neither JSON nor bytes. */
  codecs?: Codecs;
  /** Bytes of tasks that may be on their way; further enqueues wait for room. Default 16 MiB. */
  inFlightBytes?: number;
}

const spoolOptions = ['spoolDir', 'spoolMaxBytes', 'spoolTimeout'] as const;
const clientOptions = [
  'endpoint',
  'tls',
  'token',
  'tokenFile',
  'timeout',
  'failFast',
  'codecs',
  'inFlightBytes',
  ...spoolOptions,
] as const;

const fileOptions = { ...shapes.call, input: true } as const;
/** How long the files of an outbox row wait for the relay. */
const outboxKeepFor = 7 * 86_400_000;

/** A task that the broker has. */
export class EnqueuedTask<Result = unknown> {
  static {
    brand(this, 'EnqueuedTask');
  }

  /** What the enqueue found in the result cache. Absent for a task without the option `cache`. */
  declare readonly cache?: CacheLookup;
  readonly #client: Client<never>;
  readonly #type: string | undefined;
  readonly #fetch: ((options: CallSettings) => Promise<Fetched>) | undefined;

  /** @internal */
  constructor(
    client: Client<never>,
    readonly id: string,
    type: string | undefined,
    /** Nothing was enqueued: the task `id` has the same unique key or cache key. */
    readonly duplicate: boolean,
    /** And it has become what this task was to be. */
    readonly replaced: boolean,
    cached?: { lookup: CacheLookup; fetch: (options: CallSettings) => Promise<Fetched> },
  ) {
    this.#client = client;
    this.#type = type;
    this.#fetch = cached?.fetch;
    if (cached !== undefined) this.cache = cached.lookup;
  }

  /** Waits for what its handler returns; as `Client.result`. It also applies `staleIfError`. */
  async result(options?: CallSettings): Promise<Result> {
    return (await this.fetch(options ?? {})).value;
  }

  /** Reads what its handler emits; as `Client.stream`. */
  stream<Value = unknown>(options?: StreamOptions): AsyncGenerator<OutputEvent<Value>, void, undefined> {
    return this.#client.stream(this.id, options);
  }

  /** Opens one of its files; as `Client.openFile`. */
  openFile(file: string | TaskFile, options?: FileOptions): Promise<OpenedFile> {
    return this.#client.openFile(this.id, file, options);
  }

  /** Writes one of its files to a path or a stream; as `Client.download`. */
  download(file: string | TaskFile, destination: FileDestination, options?: FileOptions): Promise<TaskFile> {
    return this.#client.download(this.id, file, destination, options);
  }

  /** A signed URL of one of its files; as `Client.fileLink`. */
  fileLink(file: string | TaskFile, options?: FileOptions & { lifetime?: Span }): Promise<ResultLink> {
    return this.#client.fileLink(this.id, file, options);
  }

  /** @internal */
  async fetch(options: CallSettings): Promise<Fetched<Result>> {
    if (this.#fetch !== undefined) return (await this.#fetch(options)) as Fetched<Result>;
    const value = (await this.#client.resultOf({ taskId: this.id, type: this.#type }, options)) as Result;
    return { value, taskId: this.id, stale: false };
  }
}

/**
 * How a service hands over work, and learns what became of it. It connects when it is needed, and keeps the process
 * alive only while a call is under way.
 */
export class Client<Types extends TaskMap<Types> = AnyTasks> {
  static {
    brand(this, 'Client');
  }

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
  private readonly middleware: EnqueueMiddleware[] = [];
  private readonly spool: Spool | undefined;

  constructor(options: ClientOptions = {}) {
    checkOptions(options, clientOptions);
    this.timeout = toMillis(options.timeout ?? 30_000, 'timeout');
    checkCodecs(options.codecs);
    this.codecs = options.codecs;
    const failFast = options.failFast ?? false;
    const { inFlightBytes = 16 << 20 } = options;
    if (!(inFlightBytes >= 1)) throw invalidField('inFlightBytes', `must be at least 1, got ${shown(inFlightBytes)}`);
    const endpoints = toEndpoints(options.endpoint);
    const tls = findTls(options);
    const source = protectToken(findToken(options), endpoints, tls !== undefined || choosesPlaintext(options));
    const connection: ChannelOptions = {
      endpoints,
      tls,
      token: source && new Token(source),
      reconnect: { min: 50, max: 5000 },
    };
    const channel = new Channel(connection);
    this.calls = new Calls(channel, failFast);
    this.streams = new EnqueueStreams(channel, failFast, inFlightBytes);
    this.waits = new Waits(channel, this.calls, connection, failFast);
    this.feeds = new Feeds(failFast);
    const links: Links = {
      calls: this.calls,
      codecs: this.codecs,
      settings: (call, known) => this.settings(call, known),
    };
    this.queues = new Queues(links);
    this.schedules = new Schedules(links);
    this.throttles = new Throttles(links);
    this.bulk = new Bulk(links);
    if (spoolOptions.some((name) => options[name] !== undefined))
      this.spool = openSpool(options, this.calls, connection);
  }

  /** Wraps every call of this client that takes a task, the first middleware outermost. */
  use(middleware: EnqueueMiddleware): this {
    if (typeof middleware !== 'function')
      throw invalidField('middleware', `must be a function, got ${shown(middleware)}`);
    this.middleware.push(middleware);
    return this;
  }

  /** Enqueues `definition.with(payload)`. Once it resolves, the task is safe on the broker's disk. */
  enqueue<Result>(task: PreparedTask<Result>, options?: CallSettings): Promise<EnqueuedTask<Result>>;
  /** Enqueues a task that has no definition. */
  enqueue<Type extends keyof Types & string>(
    queue: string,
    type: Type,
    ...rest: undefined extends PayloadOf<Types, Type>
      ? [payload?: PayloadOf<Types, Type>, options?: EnqueueOptions<AnyCost>]
      : [payload: PayloadOf<Types, Type>, options?: EnqueueOptions<AnyCost>]
  ): Promise<EnqueuedTask<ResultOf<Types, Type>>>;
  enqueue(
    first: string | NewTask,
    second?: string | CallSettings,
    payload?: unknown,
    options?: EnqueueOptions<AnyCost>,
  ): Promise<EnqueuedTask> {
    return new Promise((resolve, reject) => {
      if (typeof first === 'object') return this.enqueueOne(first, second as CallSettings | undefined, resolve, reject);
      const type = second as string;
      if (this.middleware.length === 0 && options?.files === undefined) {
        const spec = toSpec(first, type, payload, options, this.codecs, shapes.enqueueOptions);
        return this.addTraced([spec], options, reject, (results, at) => resolve(this.enqueued(results[at]!, spec)));
      }
      checkOptions(options ?? {}, shapes.enqueueOptions);
      const { timeout, signal, ...rest } = options ?? {};
      this.enqueueOne({ queue: first, type, payload, ...withNumericCost(rest) }, { timeout, signal }, resolve, reject);
    });
  }

  /** Enqueues up to 10,000 tasks: all or none. `enqueueAll` takes any number. */
  enqueueMany<const Tasks extends readonly PreparedTask[]>(
    tasks: Tasks,
    options?: CallSettings,
  ): Promise<{
    -readonly [At in keyof Tasks]: EnqueuedTask<Tasks[At] extends PreparedTask<infer Result> ? Result : unknown>;
  }>;
  enqueueMany(
    tasks: readonly (NewTask<Types, AnyCost> | PreparedTask)[],
    options?: CallSettings,
  ): Promise<EnqueuedTask[]>;
  async enqueueMany(tasks: readonly unknown[], options?: CallSettings): Promise<EnqueuedTask[]> {
    checkOptions(options ?? {}, shapes.call);
    if (!Array.isArray(tasks) || tasks.length > 10_000)
      throw invalidField('tasks', 'must be an array of at most 10,000 tasks; enqueueAll takes any number');
    if (tasks.length === 0) return [];
    return enqueueThrough(this.middleware, tasks as NewTask[], (final) => {
      const specs = mapTasks(final, (task) => uploadableSpecOf(task, this.codecs));
      return this.withUploads(specs, options, () => this.enqueueSpecs(specs, options));
    });
  }

  /**
   * Enqueues any number of tasks in order, and reads them lazily. `timeout` limits each request. If it stops early, it
   * rejects with a `PartialEnqueueError` that has the stored tasks.
   */
  enqueueAll<Result>(tasks: Items<PreparedTask<Result>>, options?: CallSettings): Promise<EnqueuedTask<Result>[]>;
  enqueueAll(tasks: Items<NewTask<Types, AnyCost> | PreparedTask>, options?: CallSettings): Promise<EnqueuedTask[]>;
  async enqueueAll(tasks: Items<unknown>, options: CallSettings = {}): Promise<EnqueuedTask[]> {
    checkOptions(options, shapes.call);
    return new EnqueueAll({
      middleware: this.middleware,
      codecs: this.codecs,
      signal: options.signal,
      send: (specs) => this.enqueueSpecs(specs, options),
      newUploads: () => new InputUploads(this.fileCalls(options), options.signal),
    }).run(tasks as Items<NewTask>);
  }

  /**
   * Inserts the task into the outbox table. If the transaction commits, penstock-relay enqueues it exactly once. Resolves
   * with the row's uid, which works as the task's ID. It needs a broker only to upload files. Await it before you commit.
   */
  enqueueIn<Result>(tx: Transaction, task: PreparedTask<Result>, options?: OutboxOptions): Promise<string>;
  enqueueIn(tx: Transaction, task: NewTask<Types, AnyCost>, options?: OutboxOptions): Promise<string>;
  async enqueueIn(tx: Transaction, task: unknown, options: OutboxOptions = {}): Promise<string> {
    const insert = inserterFor(tx, options);
    const uid = newUid();
    await this.enqueueAlone(task as NewTask, async (spec) => (await this.insertSpecs([spec], [uid], insert))?.[0]);
    return uid;
  }

  /** Like `enqueueIn`, for any number of tasks. It validates all before the first insert, and resolves with their uids. */
  enqueueAllIn(
    tx: Transaction,
    tasks: Items<NewTask<Types, AnyCost> | PreparedTask>,
    options?: OutboxOptions,
  ): Promise<string[]>;
  async enqueueAllIn(tx: Transaction, tasks: Items<unknown>, options: OutboxOptions = {}): Promise<string[]> {
    const insert = inserterFor(tx, options);
    checkIterable(tasks);
    if (Array.isArray(tasks)) deferStreamErrors(tasks);
    const uids: string[] = [];
    const specs = new Map<string, TaskSpecInit>();
    const uploads = new InputUploads(this.fileCalls(undefined), undefined, outboxKeepFor);
    let lastTaken: unknown;
    // The iterator may reuse a path or close a stream once it continues, so each task is read before the next is taken.
    const take = async (uid: string, task: NewTask): Promise<EnqueuedTask[]> => {
      const spec = withOwnPayload(uploadableSpecOf(task, this.codecs));
      if (needsUpload(spec)) await uploads.inspect(spec).then(() => uploads.read(spec));
      specs.set(uid, spec);
      return [this.enqueued(notEnqueued)];
    };
    try {
      for await (const task of tasks as Items<NewTask>) {
        const uid = newUid();
        lastTaken = task;
        try {
          checkIsTask(task);
          await enqueueThrough(this.middleware, [task], ([final]) => take(uid, final!));
        } catch (error) {
          throw inTask(uids.length, error);
        }
        uids.push(uid);
        if (uploads.hasFailed) break;
      }
      const failure = await uploads.firstFailure();
      if (failure !== undefined) throw inTask([...specs.values()].indexOf(failure.spec), failure.error);
      if (specs.size > 0) await this.insertTraced([...specs.values()], [...specs.keys()], insert);
      return uids;
    } catch (error) {
      abandonStreams(Array.isArray(tasks) ? tasks : [lastTaken], error);
      await uploads.abort();
      throw error;
    }
  }

  /**
   * Like `enqueue`, but writes the task to `spoolDir` and resolves with undefined if no broker responds. It also spools
   * while earlier tasks are pending, which preserves their order. A task with files is never spooled.
   */
  enqueueOrSpool<Result>(task: PreparedTask<Result>, options?: CallSettings): Promise<EnqueuedTask<Result> | undefined>;
  enqueueOrSpool(task: NewTask<Types, AnyCost>, options?: CallSettings): Promise<EnqueuedTask | undefined>;
  async enqueueOrSpool(task: unknown, options?: CallSettings): Promise<EnqueuedTask | undefined> {
    const enqueued = await this.enqueueAlone(task as NewTask, (spec) =>
      this.withUploads([spec], options, () => this.sendOrSpool(spec, options)),
    );
    return enqueued.id === '' ? undefined : enqueued;
  }

  /** Delivers all spooled tasks, or rejects with `DEADLINE_EXCEEDED`. Check `failed` in the result. */
  async flushSpool(options?: CallSettings): Promise<SpoolStatus> {
    await this.requireSpool().drainer.flush(this.settings(options));
    return this.spoolStatus();
  }

  /** Counts the files in `spoolDir`. It needs no broker. */
  async spoolStatus(): Promise<SpoolStatus> {
    return await this.requireSpool().status();
  }

  /** Enqueues a task and waits for its result, as `result` does. A small cached result takes one round trip. */
  fetch<Result>(task: PreparedTask<Result>, options?: CallSettings): Promise<Fetched<Result>>;
  fetch(task: NewTask<Types, AnyCost>, options?: CallSettings): Promise<Fetched>;
  async fetch(task: unknown, options: CallSettings = {}): Promise<Fetched> {
    const deadline = performance.now() + waitTimeOf(options);
    const enqueued = await this.enqueueAlone(task as NewTask, (spec) =>
      this.withUploads([spec], options, () => this.sendUnary(spec, options)),
    );
    return enqueued.fetch(waitSettings(deadline - performance.now(), options.signal));
  }

  /**
   * Removes the cached result of a task, of one key, or all results of a queue. Resolves with whether there was a
   * result or an unfinished task, and for `all` with whether the queue exists.
   */
  invalidateCache(target: PreparedTask | NewTask<Types, AnyCost> | CacheKeys, options?: CallSettings): Promise<boolean>;
  async invalidateCache(target: unknown, options?: CallSettings): Promise<boolean> {
    const task = target as NewTask;
    checkIsTask(task);
    if (task.type === undefined) {
      checkOptions(target, { queue: true, key: true, all: true }, 'target');
      return this.invalidate(target as CacheKeys, options);
    }
    let found = false;
    // Middleware and the option itself affect the key. The TTL does not.
    await enqueueThrough(this.middleware, [{ ...task, cache: { ttl: 1, ...task.cache } }], async ([final]) => {
      const spec = uploadableSpecOf(final!, this.codecs);
      refuseUploads(spec);
      found = await this.invalidate({ queue: final!.queue, task: spec }, options);
      return [this.enqueued(notEnqueued)];
    });
    return found;
  }

  /** Starts a graph. The workflow is a task, so `result`, `cancel` and `explain` apply to it. */
  enqueueWorkflow<Steps extends TaskMap<Steps>, Input extends TaskArguments, Result = unknown>(
    workflow: Workflow<Steps, Input>,
    ...rest: undefined extends Input
      ? [options?: WorkflowRunOptions<Result, AnyCost> & CallSettings & { input?: Given<Input> }]
      : [options: WorkflowRunOptions<Result, AnyCost> & CallSettings & { input: Given<Input> }]
  ): Promise<EnqueuedTask<Result>>;
  enqueueWorkflow(
    workflow: Workflow,
    options: WorkflowRunOptions<unknown, AnyCost> & CallSettings & { input?: unknown } = {},
  ): Promise<EnqueuedTask> {
    return new Promise((resolve, reject) => {
      if (!(workflow instanceof Workflow)) throw invalidField('workflow', `must be a Workflow, got ${shown(workflow)}`);
      checkOptions(options, shapes.enqueueWorkflow);
      const { input, timeout, signal, ...rest } = options;
      const task = workflow.toTask(rest);
      task.payload = input;
      if (task.cache?.key) checkFixedKey(task.type, input, rest.cache);
      this.enqueueOne(task, { timeout, signal }, resolve, reject);
    });
  }

  /**
   * Sends a signal to an unfinished task, and returns that task's ID. The signal is buffered until a step waits for it.
   * Calls with the same `requestId` within 10 minutes send it once.
   */
  async signal(
    target: SignalTarget,
    name: string,
    value?: unknown,
    options: CallSettings & { requestId?: string } = {},
  ): Promise<string> {
    const settings = this.settings(options, { ...shapes.call, requestId: true });
    const { bytes: data, contentType } = encodeValue(value, undefined, 'value');
    const request = {
      ...selectorOf(target),
      name,
      value: { data, contentType },
      requestId: options.requestId || randomUUID(),
    };
    return (await this.calls.ask(workflowServiceSignalTask, request, settings)).taskId;
  }

  /** Returns the steps of a workflow, and on request their values. `step` selects one, and does not shorten its value. */
  async getWorkflow(
    target: TaskTarget,
    options: CallSettings & { includeValues?: boolean; step?: string } = {},
  ): Promise<WorkflowStatus> {
    const { taskId, settings } = await this.resolveTarget(target, options, {
      ...shapes.call,
      includeValues: true,
      step: true,
    });
    const request = { taskId, includeValues: options.includeValues, step: options.step };
    return toStatus(await this.calls.ask(workflowServiceGetWorkflow, request, settings), this.codecs);
  }

  /** Retries a dead workflow and keeps its completed steps. `fromStep` also runs that step and all after it again. */
  async retryWorkflow(target: TaskTarget, options: CallSettings & { fromStep?: string } = {}): Promise<void> {
    const { taskId, settings } = await this.resolveTarget(target, options, { ...shapes.call, fromStep: true });
    await this.calls.ask(
      workflowServiceRetryWorkflow,
      { taskId, fromStep: options.fromStep },
      { ...settings, once: true },
    );
  }

  /** The typed result of a defined task. A key selects only tasks of its type, and the ID of another type rejects with `FAILED_PRECONDITION`. */
  result<Payload extends TaskArguments, Result>(
    definition: TaskDefinition<Payload, Result>,
    target: TaskTarget | Pick<TaskKey, 'uniqueKey' | 'group'>,
    options?: CallSettings,
  ): Promise<Result>;
  /**
   * Waits until a task is completed, and resolves with what its handler returned. Rejects with the code `ABORTED` if the
   * task is dead, `CANCELLED`, `NOT_FOUND`, or `DEADLINE_EXCEEDED` if it is not finished in time. Default timeout: none.
   */
  result<Result = unknown>(target: TaskTarget, options?: CallSettings): Promise<Result>;
  async result(
    first: TaskTarget | { queue: string; type: string },
    second?: TaskTarget | Pick<TaskKey, 'uniqueKey' | 'group'> | CallSettings,
    third?: CallSettings,
  ): Promise<unknown> {
    const byKey = isRecord(second) && 'uniqueKey' in second;
    const defined =
      typeof first === 'object' && (typeof second === 'string' || byKey || (isRecord(second) && 'id' in second));
    const definition = first as { queue: string; type: string };
    const target = (!defined ? first : byKey ? { queue: definition.queue, ...second } : second) as TaskTarget;
    const selector = defined ? { ...selectorOf(target), type: definition.type } : selectorOf(target);
    return this.resultOf(selector, ((defined ? third : second) as CallSettings | undefined) ?? {});
  }

  /** @internal */
  async resultOf(selector: Selector, options: CallSettings): Promise<unknown> {
    return this.resultIn(await this.finished(selector, options));
  }

  private resultIn(task: TaskMessage): unknown {
    const { taskId } = task;
    const type = task.spec?.type ?? '';
    if (task.state === 'completed') {
      checkAvailable(task);
      return decodeValue(task.result, task.resultContentType, this.codecs?.[type]?.result, 'result');
    }
    const error = task.attempts.findLast((attempt) => attempt.error !== undefined)?.error;
    if (task.state === 'dead') {
      const why = error === undefined ? '' : `: ${error.type === '' ? '' : `${error.type}: `}${error.message}`;
      const reason =
        task.deadReason === 'attempts_used_up' ? 'retries exhausted' : task.deadReason?.replaceAll('_', ' ');
      throw new PenstockError('ABORTED', `task ${taskId} is dead (${reason})${why}`);
    }
    const why = task.cancelReason === '' ? '' : `: ${task.cancelReason}`;
    throw new PenstockError('CANCELLED', `task ${taskId} was cancelled${why}`);
  }

  /** Waits until a task is finished, however it ended. `DEADLINE_EXCEEDED`: not in time. Default timeout: none. */
  async wait(target: TaskTarget, options: CallSettings = {}): Promise<Task> {
    return toTask(await this.finished(selectorOf(target), options), this.codecs);
  }

  /**
   * Waits until all tasks are finished. Resolves as `Promise.allSettled` would for their `result` calls, in order.
   * Rejects with `DEADLINE_EXCEEDED` if they are not finished in time. Default timeout: none.
   */
  waitAll<Result = unknown>(
    tasks: Iterable<EnqueuedTask<Result> | string | { id: string }>,
    options?: CallSettings,
  ): Promise<PromiseSettledResult<Result>[]>;
  async waitAll(tasks: Iterable<unknown>, options: CallSettings = {}): Promise<PromiseSettledResult<unknown>[]> {
    if (typeof tasks !== 'object' || !(Symbol.iterator in (Object(tasks) as object)))
      throw invalidField('tasks', `must be an array or an iterable, got ${shown(tasks)}`);
    const all = [...tasks];
    const ids = all.map(idOf);
    const outcomes = await this.allFinished(ids, waitTimeOf(options), options.signal);
    const settled: PromiseSettledResult<unknown>[] = [];
    const lookups: Promise<unknown>[] = [];
    all.forEach((task, index) => {
      const outcome = outcomes.get(ids[index]!)!;
      const failed = outcome instanceof PenstockError || outcome.state !== 'completed';
      // The handle may have a cached result, or a stale one for this case.
      if (failed && task instanceof EnqueuedTask && task.cache !== undefined) {
        const result = task.result({ timeout: this.timeout, signal: options.signal });
        lookups.push(Promise.allSettled([result]).then(([each]) => (settled[index] = each)));
      } else settled[index] = this.settle(outcome);
    });
    await Promise.all(lookups);
    options.signal?.throwIfAborted();
    return settled;
  }

  private settle(outcome: TaskMessage | PenstockError): PromiseSettledResult<unknown> {
    if (outcome instanceof PenstockError) return { status: 'rejected', reason: outcome };
    try {
      return { status: 'fulfilled', value: this.resultIn(outcome) };
    } catch (reason) {
      return { status: 'rejected', reason };
    }
  }

  /** Opens an output of the task by name, or an input with `input`. A `TaskFile` selects either. It does not wait. */
  async openFile(target: TaskTarget, file: string | TaskFile, options: FileOptions = {}): Promise<OpenedFile> {
    checkOptions(options, fileOptions);
    const { input, signal = new AbortController().signal } = options;
    const selector = { taskId: await this.idOf(target, options), ...selectFile(file), input };
    return openStored(this.fileCalls(options), selector, signal);
  }

  /** Writes the file that `openFile` would open to a path or a stream. */
  async download(
    target: TaskTarget,
    file: string | TaskFile,
    destination: FileDestination,
    options: FileOptions = {},
  ): Promise<TaskFile> {
    checkOptions(options, fileOptions);
    return downloadTo(destination, (signal) => this.openFile(target, file, { ...options, signal }), options.signal);
  }

  /** A signed URL that downloads one file without a token. The task may be unfinished. Default lifetime: 24 h. */
  async fileLink(
    target: TaskTarget,
    file: string | TaskFile,
    options: FileOptions & { lifetime?: Span } = {},
  ): Promise<ResultLink> {
    checkOptions(options, { ...fileOptions, lifetime: true });
    const { input, lifetime, signal = new AbortController().signal } = options;
    const request = { taskId: await this.idOf(target, options), name: selectFile(file).name, input, lifetime };
    const { url, expireTime } = await this.fileCalls(options)('link', request, signal);
    return { url, expireTime: expireTime! };
  }

  async get(target: TaskTarget, options: CallSettings & { includePayload?: boolean } = {}): Promise<Task> {
    const { includePayload } = options;
    const settings = this.settings(options, { ...shapes.call, includePayload: true });
    const { task } = await this.calls.ask(taskServiceGetTask, { ...selectorOf(target), includePayload }, settings);
    return toTask(task!, this.codecs);
  }

  /** A link at which anybody may read the task's result without a token. Default lifetime: 24 h. */
  async resultLink(target: TaskTarget, options: CallSettings & { lifetime?: Span } = {}): Promise<ResultLink> {
    const { taskId, settings } = await this.resolveTarget(target, options, { ...shapes.call, lifetime: true });
    const request = { taskId, lifetime: options.lifetime };
    const { url, expireTime } = await this.calls.ask(taskServiceCreateResultLink, request, settings);
    return { url, expireTime: expireTime! };
  }

  /**
   * Reads a task's output: stored and new items, restarts, and finally the finished task. It reconnects by itself, and
   * yields each event once.
   */
  stream<Value = unknown>(
    target: TaskTarget,
    options: StreamOptions = {},
  ): AsyncGenerator<OutputEvent<Value>, void, undefined> {
    return readOutput(this.outputResponses.bind(this), target, options, this.codecs);
  }

  /** A signed URL that serves the task's output and outcome as server-sent events. Default lifetime: 24 h. */
  async streamLink(target: TaskTarget, options: CallSettings & { lifetime?: Span } = {}): Promise<ResultLink> {
    const { taskId, settings } = await this.resolveTarget(target, options, { ...shapes.call, lifetime: true });
    const request = { taskId, lifetime: options.lifetime };
    const { url, expireTime } = await this.calls.ask(outputServiceCreateStreamLink, request, settings);
    return { url, expireTime: expireTime! };
  }

  /** The task as it is, and after every change, until it is finished. */
  async *watch(target: TaskTarget, options: { signal?: AbortSignal } = {}): AsyncGenerator<Task, void, undefined> {
    checkOptions(options, ['signal']);
    const { taskId } = await this.resolveTarget(target, options);
    for await (const { response } of this.follow(taskServiceWatchTask, () => ({ taskId }), options.signal)) {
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
    checkOptions(options, ['type', 'states', 'signal']);
    const request = { queue, type: options.type, states: options.states };
    for await (const { response, again } of this.follow(taskServiceSubscribeTasks, () => request, options.signal)) {
      const tasks = response.events.map(({ taskId, state, ...rest }) => ({ id: taskId, state: state!, ...rest }));
      yield { tasks, missed: response.missed, gap: again };
    }
  }

  /**
   * Cancels a task: true if it is cancelled, false if it or its children still run and were asked to stop. A task that
   * other callers have joined through the result cache is cancelled only with `force`.
   */
  async cancel(
    target: TaskTarget,
    options: CallSettings & { reason?: string; force?: boolean } = {},
  ): Promise<boolean> {
    const settings = this.settings(options, { ...shapes.call, reason: true, force: true });
    const request = { ...selectorOf(target), reason: options.reason, force: options.force, requestId: randomUUID() };
    return (await this.calls.ask(taskServiceCancelTask, request, settings)).state === 'cancelled';
  }

  /** Runs a scheduled or retryable task now, or a dead one again. */
  async retry(target: TaskTarget, options?: CallSettings): Promise<void> {
    const { taskId, settings } = await this.resolveTarget(target, options);
    await this.calls.ask(taskServiceRetryTask, { taskId }, settings);
  }

  /** Enqueues the input of a finished task once more, and returns the new task. */
  async rerun(target: TaskTarget, options?: CallSettings): Promise<EnqueuedTask> {
    const { taskId, settings } = await this.resolveTarget(target, options);
    const request = { taskId, requestId: randomUUID() };
    const made = await this.calls.ask(taskServiceRerunTask, request, settings);
    return this.enqueued({ taskId: made.taskId, duplicate: false, replaced: false });
  }

  /** Changes only what is named of a waiting task, and returns its new revision. */
  async update(
    target: TaskTarget,
    change: TaskChange<AnyCost>,
    options?: CallSettings,
  ): Promise<{ revision: number; runTime: Date }> {
    checkOptions(change, shapes.taskChange);
    refuseFiles(change, 'cannot be updated; enqueue a new task');
    const { taskId, settings } = await this.resolveTarget(target, options);
    const { queue, payload, clear, revision, release, ...rest } = change;
    const spec: TaskSpecInit = { queue };
    if (payload !== undefined) {
      // The codec depends on the task's type, which only the broker knows.
      const needsType = this.codecs !== undefined && !(payload instanceof Raw) && !ArrayBuffer.isView(payload);
      const codec = needsType ? this.codecs[(await this.get(taskId, options)).type]?.payload : undefined;
      const { bytes, contentType } = encodeValue(payload, codec, 'payload');
      Object.assign(spec, { payload: bytes, contentType });
    }
    const paths = Object.keys(spec)
      .filter((name) => spec[name as keyof TaskSpecInit] !== undefined)
      .map(protoName);
    paths.push(...addChanges(spec, rest, clear ?? []));
    const request = { taskId, spec, revision, release, updateMask: { paths } };
    const response = await this.calls.ask(taskServiceUpdateTask, request, settings);
    return { revision: response.revision, runTime: response.runTime! };
  }

  /** Deletes a task, or all retained tasks with a unique key, and reports the outcome. A dry run only counts. */
  delete(target: { id: string } | TaskKey, options?: CallSettings & { dryRun?: boolean }): Promise<Deletion>;
  delete(target: TaskTarget, options: CallSettings & { dryRun: boolean }): Promise<Deletion>;
  /** Deletes a task that is not running, with its data, children and events. */
  delete(target: TaskTarget, options?: CallSettings): Promise<void>;
  async delete(target: TaskTarget, options?: CallSettings & { dryRun?: boolean }): Promise<unknown> {
    const settings = this.settings(options, { ...shapes.call, dryRun: true });
    if (typeof target === 'object' && target !== null && !('id' in target)) {
      const unset = (['type', 'group'] as const).find((name) => name in target && target[name] === undefined);
      if (unset !== undefined)
        throw invalidField(unset, `is undefined; give it a value, or omit it to delete the tasks of every ${unset}`);
    }
    const send = options?.dryRun ? previewDeletion : deleteTasks;
    const deletion = await send(this.calls, selectorOf(target), settings);
    return typeof target === 'string' && options?.dryRun === undefined ? undefined : deletion;
  }

  /** Why a task does not run, how many are before it, and when it may start. */
  async explain(target: TaskTarget, options?: CallSettings): Promise<Explanation> {
    const { state, ...rest } = await this.calls.ask(taskServiceExplainTask, selectorOf(target), this.settings(options));
    return { state: state!, ...rest };
  }

  /** Tasks that match a filter: `await` gives a page, `for await` all of them. Without `queue`, the newest come first. */
  list(filter: TaskFilter | TaskSearch, options: PageOptions = {}): Pages<Task> {
    return new Pages(options, async ({ pageSize, pageToken }) => {
      checkOptions(filter, shapes.filter, 'filter');
      const { uniqueKey } = filter;
      if ('uniqueKey' in filter) checkConditions({ uniqueKey }, 'filter.');
      const request = { filter, pageSize, pageToken, includeLastError: true };
      // An unset variable must not select all queues, or the tasks of all tenants.
      if (!('queue' in filter) && 'group' in filter) checkConditions({ group: filter.group }, 'filter.');
      const settings = this.settings(options, shapes.page);
      const page = await ('queue' in filter
        ? this.calls.ask(taskServiceListTasks, request, settings)
        : this.calls.ask(taskServiceSearchTasks, request, settings));
      return { items: page.tasks.map((task) => toTask(task, this.codecs)), nextPageToken: page.nextPageToken };
    });
  }

  /** What the handlers of a task logged. */
  async log(target: TaskTarget, options: CallSettings & { afterPosition?: number } = {}): Promise<TaskLog> {
    const { taskId, settings } = await this.resolveTarget(target, options, { ...shapes.call, afterPosition: true });
    const request = { taskId, afterPosition: options.afterPosition };
    return this.calls.ask(taskServiceListTaskLogLines, request, settings);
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
    const found = findUnaryMethod(method);
    // Any method may wait in the broker, as WaitTask does, and must not hold up other calls meanwhile.
    const settings = { ...this.settings(options), once: !found.idempotent, waits: true };
    return (await this.waits.call((calls) => calls.ask(found, request, settings))) as Response;
  }

  /** Disconnects. Calls that are under way fail with `CANCELLED`. Spooled tasks get `spoolTimeout` to be delivered. */
  close(): Promise<void> {
    this.feeds.close();
    this.streams.close();
    this.waits.close();
    return this.spool?.close() ?? Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal */
  protected settings(options: CallSettings | undefined, known: AnyShape = shapes.call): CallOptions {
    checkOptions(options ?? {}, known);
    return { timeout: this.timeoutOf(options), signal: options?.signal };
  }

  /** For calls that need an ID. The lookup of a key counts towards the timeout in `settings`. */
  private async resolveTarget(
    target: TaskTarget,
    options: CallSettings | undefined,
    known?: AnyShape,
  ): Promise<{ taskId: string; settings: CallOptions }> {
    const settings = this.settings(options, known);
    const selector = selectorOf(target);
    if ('taskId' in selector) return { ...selector, settings };
    const remaining = sharedDeadline(settings);
    const { id } = await this.get(selector, settings);
    return { taskId: id, settings: remaining() };
  }

  /** For calls whose timeout limits each request. */
  private async idOf(target: TaskTarget, { timeout, signal }: CallSettings): Promise<string> {
    const selector = selectorOf(target);
    return 'taskId' in selector ? selector.taskId : (await this.get(selector, { timeout, signal })).id;
  }

  private timeoutOf(options: CallSettings | undefined): number {
    return options?.timeout === undefined ? this.timeout : toMillis(options.timeout, 'timeout');
  }

  /** @internal */
  protected async finished(selector: Selector, options: CallSettings): ReturnType<Waits['wait']> {
    const task = await this.waits.wait(selector, waitTimeOf(options), options.signal);
    if (isFinished(task.state)) return task;
    const why = task.waitingReason ? `: ${task.waitingReason}` : `; see \`penstock explain ${task.taskId}\``;
    const state = isUid(task.taskId)
      ? 'the relay has not enqueued its row; check that the transaction has committed and that penstock-relay runs'
      : `it is ${task.state}${why}`;
    throw new PenstockError('DEADLINE_EXCEEDED', `task ${task.taskId} is not finished yet: ${state}`);
  }

  /** @internal */
  protected allFinished(ids: readonly string[], timeout: number, signal: AbortSignal | undefined): Promise<Outcomes> {
    return waitForAll(this.waits, ids, timeout, signal);
  }

  /** @internal */
  protected fileCalls(options: CallSettings | undefined): FileCalls {
    const timeout = this.timeoutOf(options);
    return (method, request, signal) => this.calls.ask(fileMethods[method], request, { timeout, signal });
  }

  /** Calls `send` once the tasks' files are stored, and at once if there is nothing to upload. */
  private withUploads<Result>(
    specs: readonly TaskSpecInit[],
    options: CallSettings | undefined,
    send: () => Promise<Result>,
  ): Promise<Result> {
    if (!specs.some(needsUpload)) return send();
    return this.upload(specs, options).then(async (uploads) => {
      try {
        return await send();
      } catch (error) {
        if (outcomeOf(error) !== 'unknown') await uploads.abort();
        throw error;
      }
    });
  }

  private async upload(
    specs: readonly TaskSpecInit[],
    options?: CallSettings,
    keepFor?: number,
  ): Promise<InputUploads> {
    const uploads = new InputUploads(this.fileCalls(options), options?.signal, keepFor);
    await uploads.storeAll(specs);
    return uploads;
  }

  private async insertTraced(
    specs: readonly TaskSpecInit[],
    uids: readonly string[],
    insert: (rows: readonly OutboxRow[]) => Promise<void>,
  ): Promise<void> {
    const span = traceSend(specs[0]!.queue!, specs[0]!.type ?? specs[0]!.workflow?.name ?? '', specs.length);
    try {
      for (const spec of specs) span?.inject(spec);
      await this.insertSpecs(specs, uids, insert);
      span?.end(undefined);
    } catch (error) {
      span?.end(error);
      throw error;
    }
  }

  private async insertSpecs(
    specs: readonly TaskSpecInit[],
    uids: readonly string[],
    insert: (rows: readonly OutboxRow[]) => Promise<void>,
  ): Promise<readonly EnqueueResult[] | undefined> {
    const toRows = (): OutboxRow[] => mapTasks(specs, (spec, index) => toRow(uids[index]!, spec));
    const rows = toRows();
    if (!specs.some(needsUpload)) return this.sendToOutbox(specs, uids, () => insert(rows));
    const uploads = await this.upload(specs, undefined, outboxKeepFor);
    try {
      return await this.sendToOutbox(specs, uids, () => insert(toRows()));
    } catch (error) {
      await uploads.abort();
      throw error;
    }
  }

  /** @internal */
  protected outputResponses(...[request, signal]: Parameters<OutputSource>): ReturnType<OutputSource> {
    return this.follow(outputServiceStreamOutput, request, signal);
  }

  private follow<Request, Response>(
    method: Method<Request, Response>,
    request: () => Request,
    signal: AbortSignal | undefined,
  ): AsyncIterable<Told<Response>> {
    return this.waits.stream((channel) => this.feeds.read(method, request, signal, channel));
  }

  /**
   * Unlike the stream, this call returns a small cached result inline.
   * @internal
   */
  protected async sendUnary(task: TaskSpecInit, options?: CallSettings): Promise<EnqueueResult | undefined> {
    let settings = this.settings(options);
    if (this.spool?.precedes([task])) {
      withOwnPayload(task);
      await this.spool.afterPending(settings, (remaining) => (settings = remaining));
    }
    return (await this.calls.ask(taskServiceEnqueue, { requestId: randomUUID(), task }, settings)).result;
  }

  /** @internal */
  protected sendOrSpool(spec: TaskSpecInit, options?: CallSettings): Promise<EnqueueResult | undefined> {
    const spool = this.requireSpool();
    return spec.files?.length ? this.sendUnary(spec, options) : spool.enqueue(spec, this.settings(options));
  }

  /**
   * A test queue takes the specs instead of inserting.
   * @internal
   */
  protected async sendToOutbox(
    _specs: readonly TaskSpecInit[],
    _uids: readonly string[],
    insert: () => unknown,
  ): Promise<readonly EnqueueResult[] | undefined> {
    await insert();
    return undefined;
  }

  /** @internal */
  protected async invalidate(request: InvalidateCacheRequestInit, options?: CallSettings): Promise<boolean> {
    return (await this.calls.ask(taskServiceInvalidateCache, request, this.settings(options))).found;
  }

  private requireSpool(): Spool {
    if (this.spool !== undefined) return this.spool;
    throw new PenstockError('FAILED_PRECONDITION', 'this client has no spool; create it with the option spoolDir');
  }

  private enqueued<Result>(result: EnqueueResult, spec?: TaskSpecInit): EnqueuedTask<Result> {
    const { taskId, duplicate, replaced, cache } = result;
    const type = spec?.type ?? spec?.workflow?.name;
    if (cache === undefined) return new EnqueuedTask<Result>(this, taskId, type, duplicate, replaced);
    const fallback = { queue: spec?.queue, key: cache.key, maxAge: cache.fallbackMaxAge };
    const codec = this.codecs?.[type ?? '']?.result;
    const fetch = (options: CallSettings): Promise<Fetched> => {
      const { signal } = options;
      const source: ResultSource = {
        codec,
        result: (id, timeout) => this.result(id, waitSettings(timeout ?? this.timeout, signal)),
        waitUntilFailure: (timeout) => this.waits.wait({ taskId }, timeout, signal, true),
        fallback: () => this.calls.ask(taskServiceGetCachedResult, fallback, this.settings({ signal })),
      };
      return resolveCached(source, taskId, cache, waitTimeOf(options));
    };
    return new EnqueuedTask<Result>(this, taskId, type, duplicate, replaced, { lookup: toLookup(cache), fetch });
  }

  /** Applies middleware and tracing to a task that does not use the enqueue stream. */
  private async enqueueAlone(
    task: NewTask,
    send: (spec: TaskSpecInit) => Promise<EnqueueResult | undefined>,
  ): Promise<EnqueuedTask> {
    checkIsTask(task);
    const [enqueued] = await enqueueThrough(this.middleware, [task], async ([final]) => {
      const spec = uploadableSpecOf(final!, this.codecs);
      const span = traceSend(final!.queue, final!.type, 1);
      try {
        span?.inject(spec);
        const result = await send(spec);
        span?.end(undefined, result?.taskId);
        return [result === undefined ? this.enqueued(notEnqueued) : this.enqueued(result, spec)];
      } catch (error) {
        span?.end(error);
        throw error instanceof PenstockError ? ofOneTask(error) : error;
      }
    });
    return enqueued!;
  }

  private enqueueOne(
    task: NewTask,
    options: CallSettings | undefined,
    resolve: (task: EnqueuedTask) => void,
    reject: (error: Error) => void,
  ): void {
    checkIsTask(task);
    if (options !== undefined) checkOptions(options, shapes.call);
    if (this.middleware.length === 0 && task.files === undefined) {
      const spec = specOf(task, this.codecs);
      return this.addTraced([spec], options, reject, (results, at) => resolve(this.enqueued(results[at]!, spec)));
    }
    const send = ([final]: readonly NewTask[]): Promise<EnqueuedTask[]> => {
      const specs = [uploadableSpecOf(final!, this.codecs)];
      if (!needsUpload(specs[0]!)) return this.enqueueSpecs(specs, options);
      return this.withUploads(specs, options, () => this.enqueueSpecs(specs, options));
    };
    enqueueThrough(this.middleware, [task], send).then(([enqueued]) => resolve(enqueued!), reject);
  }

  private enqueueSpecs(specs: readonly TaskSpecInit[], options: CallSettings | undefined): Promise<EnqueuedTask[]> {
    return new Promise((resolve, reject) => {
      this.addTraced(specs, options, reject, (results, first) => {
        resolve(specs.map((spec, index) => this.enqueued(results[first + index]!, spec)));
      });
    });
  }

  /** As `add`, within a span if tracing is set up. */
  private addTraced(
    specs: readonly TaskSpecInit[],
    options: CallSettings | undefined,
    reject: (error: Error) => void,
    resolve: (results: readonly EnqueueResult[], first: number) => void,
  ): void {
    const span = traceSend(specs[0]!.queue!, specs[0]!.type ?? specs[0]!.workflow?.name ?? '', specs.length);
    if (span === undefined) return this.add(specs, options, reject, resolve);
    const fail = (error: Error): void => {
      span.end(error);
      reject(error);
    };
    try {
      for (const spec of specs) span.inject(spec);
      this.add(specs, options, fail, (results, first) => {
        span.end(undefined, specs.length === 1 ? results[first]!.taskId : undefined);
        resolve(results, first);
      });
    } catch (error) {
      fail(error as Error);
    }
  }

  /**
   * Enqueues tasks in one call, once there is room for it. Throws if one of them cannot be written.
   * @internal
   */
  protected add(
    specs: readonly TaskSpecInit[],
    options: CallSettings | undefined,
    reject: (error: Error) => void,
    resolve: (results: readonly EnqueueResult[], first: number) => void,
  ): void {
    checkNotExiting();
    const timeout = this.timeoutOf(options);
    const signal = options?.signal;
    if (!this.spool?.precedes(specs)) return this.sendWhenRoom(specs, timeout, signal, reject, resolve);
    specs.forEach(withOwnPayload);
    this.spool
      .afterPending({ timeout, signal }, (remaining) =>
        this.sendWhenRoom(specs, remaining.timeout, signal, reject, resolve),
      )
      .catch(reject);
  }

  private sendWhenRoom(
    specs: readonly TaskSpecInit[],
    timeout: number,
    signal: AbortSignal | undefined,
    reject: (error: Error) => void,
    resolve: (results: readonly EnqueueResult[], first: number) => void,
  ): void {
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
    const call = this.streams.for(specs).add(specs, encode, timeout, (error, results, first) => {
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

/** What middleware sees of a task that was spooled, inserted into an outbox or invalidated. */
const notEnqueued: EnqueueResult = { taskId: '', duplicate: false, replaced: false };

/** Waits have no timeout by default. */
function waitTimeOf(options: CallSettings): number {
  checkOptions(options, shapes.call);
  return options.timeout === undefined ? Infinity : toMillis(options.timeout, 'timeout');
}

function waitSettings(millis: number, signal: AbortSignal | undefined): CallSettings {
  return { timeout: millis === Infinity ? undefined : Math.max(0, millis), signal };
}

function isFinished(state: TaskState | undefined): boolean {
  return state === 'completed' || state === 'cancelled' || state === 'dead';
}

/** Like `map`, but an error names its task. */
function mapTasks<From, To>(tasks: readonly From[], convert: (task: From, index: number) => To): To[] {
  return Array.from(tasks, (task, index) => {
    try {
      return convert(task, index);
    } catch (error) {
      throw inTask(index, error);
    }
  });
}

/** For the caller of one task its field is `payload`, not `tasks[0].payload`. */
function ofOneTask(error: PenstockError): PenstockError {
  const prefix = error.field?.startsWith('task.') ? 'task.' : 'tasks[0].';
  if (!error.field?.startsWith(prefix)) return error;
  const message = error.message.startsWith(prefix) ? error.message.slice(prefix.length) : error.message;
  return withField(error, error.field.slice(prefix.length), message);
}
