import type { CachePolicy } from './cache/types';
import type { ErrorCode } from './errors';
import type { InputFiles, TaskFile } from './files/types';
import type { Moment, Span } from './span';

/**
 * A map of types of tasks, for a client and a worker that agree on them:
 *
 *     interface Tasks {
 *       'mail.welcome': { payload: { to: string }; result: { sent: boolean } };
 *     }
 */
export type TaskMap<Types> = { [Type in keyof Types]: { payload?: unknown; result?: unknown } };

/** Any type with any payload: what clients and workers know without a map. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any
export type AnyTasks = Record<string, { payload: any; result: any }>;

export type PayloadOf<Types, Type extends keyof Types> = Types[Type] extends { payload: infer Payload }
  ? Payload
  : undefined;
export type ResultOf<Types, Type extends keyof Types> = Types[Type] extends { result: infer Result }
  ? Result
  : undefined;

/** `NoInfer`, also for TypeScript before 5.4: the definition decides the types, not other arguments. */
export type Given<Type> = [Type][Type extends unknown ? 0 : never];

/** How long a call may take, and what ends it early. */
export interface CallSettings {
  /** Default: the client's. */
  timeout?: Span | undefined;
  signal?: AbortSignal | undefined;
}

export type TaskState =
  'scheduled' | 'blocked' | 'available' | 'running' | 'retryable' | 'completed' | 'cancelled' | 'dead';
export type DeadReason =
  'attempts_used_up' | 'rejected' | 'expired' | 'dropped' | 'timed_out' | 'quarantined' | 'child_failed';
export type AttemptOutcome = 'completed' | 'failed' | 'snoozed' | 'released' | 'lost' | 'cancelled' | 'stopped';

/** A failed attempt of a workflow's step, or of one of the step's children. */
export interface RetriedStep {
  step: string;
  /** The child. Empty if the step ran inside the handler. */
  taskId: string;
  error?: TaskError | undefined;
}

/** How failed attempts are repeated. What is left out is the queue's. */
export interface RetryPolicy {
  /** Runs in all, the first included. */
  maxAttempts?: number | undefined;
  /** Wait before the second attempt, before jitter is applied. */
  initialBackoff?: Span | undefined;
  /** Growth of the wait from attempt to attempt, if it grows exponentially. */
  multiplier?: number | undefined;
  maxBackoff?: Span | undefined;
  /** The part of the wait that is random, 0 to 1. */
  jitter?: number | undefined;
  backoff?: 'exponential' | 'linear' | 'fixed' | undefined;
}

/** Keeps the queue from taking a second task with the same type, group and key. */
export interface UniqueKey {
  key: string;
  /** How long after its enqueue a task keeps its key, finished or not. Default: until it is finished. */
  window?: Span | undefined;
  /** `waiting`: only until a worker gets the task. */
  scope?: 'unfinished' | 'waiting' | undefined;
  /** What becomes of the task that has the key: it stays, it becomes the new one, or that and it starts when the new one would. */
  conflict?: 'keep' | 'replace' | 'debounce' | undefined;
}

/** Integer amounts by unit, such as `{ tokens: 12000 }`. */
export type NamedCosts = Readonly<Record<string, number>>;

/** The `cost` that calls accept. An object is short for `namedCosts`, so options that the library returns have a number. */
export type AnyCost = number | NamedCosts;

/** What a task may ask for. Names, defaults and limits are those of TaskSpec in `proto/penstock/v1/task.proto`. */
export interface TaskOptions<Cost = number> {
  /** Not before this long from now. A negative delay means now. */
  delay?: Span | undefined;
  /** Not before; instead of `delay`. */
  runTime?: Moment | undefined;
  /** Dead if it was not started by then. */
  expireTime?: Moment | undefined;
  /** Dead if it was not started this long after it was first due. */
  startWithin?: Span | undefined;
  /** Longest run of one attempt. */
  runTimeout?: Span | undefined;
  /** Longest life: all attempts, and the waits between them. */
  lifeTimeout?: Span | undefined;
  /** Runs in all; short for `retryPolicy: { maxAttempts }`. */
  maxAttempts?: number | undefined;
  retryPolicy?: RetryPolicy | undefined;
  /** 0 to 9, 9 most urgent. Default 5. */
  priority?: number | undefined;
  /** Tasks of a queue with the same key run in order, one at a time. */
  key?: string | undefined;
  /** Groups share the worker time of a queue. */
  group?: string | undefined;
  uniqueKey?: string | UniqueKey | undefined;
  /** Reuses the result of an equal task. `null` turns off the cache of a task definition. */
  cache?: CachePolicy | null | undefined;
  /**
   * A signal for the new task, or for the holder of `uniqueKey`. If the holder completes or dies without reading it,
   * this task is enqueued.
   */
  withSignal?: { name: string; value?: unknown } | undefined;
  /** A number is its weight in throttles without a unit. An object is short for `namedCosts`. */
  cost?: Cost | undefined;
  /** What one run is expected to use in throttles with a unit. */
  namedCosts?: NamedCosts | undefined;
  /** Only a worker with all of these labels runs it. */
  workerLabels?: Readonly<Record<string, string>> | undefined;
  resultRetention?: Span | undefined;
  /** Whether a completed or cancelled task keeps its input. A dead task always keeps it. */
  keepInput?: boolean | undefined;
  headers?: Readonly<Record<string, string>> | undefined;
  tags?: readonly string[] | undefined;
  /** What the payload is. Default: `application/json`, or `application/octet-stream` for a Uint8Array. */
  contentType?: string | undefined;
  /** Input files, for data that is too large for the payload. A child or a follow-up task takes only `TaskFile`s. */
  files?: InputFiles | undefined;
}

export interface EnqueueOptions<Cost = number> extends TaskOptions<Cost>, CallSettings {}

/** A graph of steps, as `Workflow` builds it. */
export interface WorkflowGraph {
  name: string;
  steps: readonly { name: string }[];
  output?: string | undefined;
  failFast?: boolean | undefined;
}

/** The position of a child in its workflow. */
export interface TaskParent {
  taskId: string;
  step: string;
  /** The position in a fan-out, from 0. */
  index?: number | undefined;
}

/** A task to enqueue with others. */
export type NewTask<Types extends TaskMap<Types> = AnyTasks, Cost = number> = {
  [Type in keyof Types & string]: TaskOptions<Cost> & {
    queue: string;
    type: Type;
    workflow?: WorkflowGraph | undefined;
  } & (undefined extends PayloadOf<Types, Type>
      ? { payload?: PayloadOf<Types, Type> }
      : { payload: PayloadOf<Types, Type> });
}[keyof Types & string];

/** Each field may also be null, which resets it. */
export type Resettable<Settings> = { [Name in keyof Settings]?: Settings[Name] | null };

/**
 * What to change of a waiting task. What is not named stays, also within headers, labels, named costs and the retry
 * policy, where null removes one entry. Tags are replaced as a whole.
 */
export interface TaskChange<Cost = number> extends Omit<
  TaskOptions<Cost>,
  | 'key'
  | 'uniqueKey'
  | 'keepInput'
  | 'cache'
  | 'withSignal'
  | 'retryPolicy'
  | 'headers'
  | 'workerLabels'
  | 'namedCosts'
  | 'files'
> {
  retryPolicy?: Resettable<RetryPolicy> | undefined;
  headers?: Readonly<Record<string, string | null>> | undefined;
  workerLabels?: Readonly<Record<string, string | null>> | undefined;
  namedCosts?: Readonly<Record<string, number | null>> | undefined;
  /** It moves there. */
  queue?: string | undefined;
  payload?: unknown;
  /** Options that it shall have no more: their defaults are in force again. */
  clear?: readonly ClearableOption[] | undefined;
  /** Change it only if this is its revision. */
  revision?: number | undefined;
  /** Pins a started workflow to this release, or to none if it is empty. Only `revision` can accompany it. */
  release?: string | undefined;
}

export type ClearableOption =
  | 'expireTime'
  | 'startWithin'
  | 'runTimeout'
  | 'lifeTimeout'
  | 'retryPolicy'
  | 'priority'
  | 'group'
  | 'cost'
  | 'namedCosts'
  | 'workerLabels'
  | 'resultRetention'
  | 'headers'
  | 'tags'
  | 'contentType'
  | 'payload';

export interface TaskError {
  type: string;
  message: string;
  detail: string;
}

export interface Attempt {
  /** From 1. */
  number: number;
  worker: string;
  startTime?: Date | undefined;
  endTime?: Date | undefined;
  /** Undefined while it runs. */
  outcome?: AttemptOutcome | undefined;
  error?: TaskError | undefined;
}

export interface Progress {
  percent: number;
  text: string;
  updateTime?: Date | undefined;
  /** Milliseconds that the rest will take if it goes on as it went. */
  remaining?: number | undefined;
}

/** A task as it was enqueued. Durations are milliseconds. */
export interface TaskSpec {
  queue: string;
  type: string;
  payload: Buffer;
  contentType: string;
  headers: Record<string, string>;
  tags: string[];
  key: string;
  group: string;
  priority?: number | undefined;
  runTime?: Date | undefined;
  delay?: number | undefined;
  expireTime?: Date | undefined;
  startWithin?: number | undefined;
  runTimeout?: number | undefined;
  lifeTimeout?: number | undefined;
  retryPolicy?:
    | {
        maxAttempts: number;
        initialBackoff?: number | undefined;
        multiplier: number;
        maxBackoff?: number | undefined;
        jitter?: number | undefined;
        backoff?: 'exponential' | 'linear' | 'fixed' | undefined;
      }
    | undefined;
  uniqueKey?:
    | {
        key: string;
        window?: number | undefined;
        scope?: 'unfinished' | 'waiting' | undefined;
        conflict?: 'keep' | 'replace' | 'debounce' | undefined;
      }
    | undefined;
  cost?: number | undefined;
  namedCosts?: NamedCosts;
  workerLabels: Record<string, string>;
  resultRetention?: number | undefined;
  keepInput?: boolean | undefined;
  cache?: (CachePolicy & { effectiveKey: string }) | undefined;
  workflow?: WorkflowGraph | undefined;
  parent?: TaskParent | undefined;
}

/** Why a worker's code cannot continue a workflow. The workflow keeps its steps and children. */
export interface WorkflowStop {
  /** The broker replays a `mismatch` by itself. An `invalid_step` waits for a retry. */
  reason?: 'mismatch' | 'invalid_step' | undefined;
  step: string;
  /** The cause and its remedy. */
  message: string;
  time?: Date | undefined;
}

/** The whole story of a task. */
export interface Task {
  id: string;
  state: TaskState;
  queue: string;
  type: string;
  /** What its handler gets, if it was asked for and is still kept. */
  payload: unknown;
  /**
   * What its handler returned, once it is completed. Reading it throws `PERMISSION_DENIED` if it is `withheld`, and
   * `DATA_LOSS` if it is unavailable.
   */
  result: unknown;
  /** Why its last attempt failed, if it did. */
  error: TaskError | undefined;
  /** As it was enqueued. Unless `inputKept`, a completed or cancelled task keeps only its priority and identifiers. */
  spec: TaskSpec;
  resultBytes: Buffer;
  resultContentType: string;
  createTime: Date;
  /** When it, or its next attempt, is or was due. */
  runTime?: Date | undefined;
  endTime?: Date | undefined;
  /** When the broker forgets it. */
  forgetTime?: Date | undefined;
  /** Attempts begun so far. */
  attempt: number;
  /** Runs it may have in all; 0: not known any more. */
  maxAttempts: number;
  attempts: Attempt[];
  /** Consecutive runs that were lost with their worker. From 2 on, the task is suspected of crashing workers. */
  lostRuns: number;
  /** The lost runs that count towards the queue's `maxCrashes`. */
  crashes: number;
  /** The last report of the running attempt, or else of the last attempt. */
  progress?: Progress | undefined;
  /** The number of items and restarts in its output stream. */
  outputEntries?: number;
  /** The worker that runs it. */
  worker: string;
  deadReason?: DeadReason | undefined;
  /** Why an available or prefetched task has not started. Empty in lists. */
  waitingReason: string;
  cancelRequested: boolean;
  cancelReason: string;
  /** Its attempt was given up, but the handler has not ended. */
  stuck: boolean;
  priority?: number | undefined;
  runTimeout?: number | undefined;
  /** What its handler saved last for the next attempt, if the payload was asked for. */
  checkpoint: Buffer;
  /** Increases with every update, and every replacement through the unique key. */
  revision: number;
  inputKept: boolean;
  /** Payload, headers, checkpoint and result are left out, for the client lacks the right read-payloads. */
  withheld: boolean;
  /** Whether the task is a graph, or has durable steps or signals. */
  isWorkflow: boolean;
  workflowStartTime?: Date | undefined;
  /** The step that a workflow is running or waiting for, or else the step that failed. Empty between steps. */
  currentStep?: string;
  /** Without a `currentStep`: the step that ended last. */
  previousStep?: string;
  /** The queue from which the task was dead-lettered. */
  deadLetterSource?: string;
  /** For a dead or dead-lettered task: the newer task with its unique key. A superseded task cannot be redriven. */
  supersededBy?: string;
  /** The release to which an unfinished or dead workflow is pinned. Empty if any worker may continue it. */
  release?: string;
  /** Present while the workflow is stopped. */
  stop?: WorkflowStop | undefined;
  /** Whether the task is retryable because its handler snoozed it. */
  snoozed?: boolean;
  /** The first step of a workflow that is being retried after a failure. */
  failingStep?: RetriedStep | undefined;
  /** The output files of a completed task. Empty in lists. */
  files?: TaskFile[];
  /** Its input files, as long as the payload is kept. */
  inputFiles?: TaskFile[];
  /** The workflow that enqueued the task. */
  parent?: TaskParent | undefined;
}

/**
 * Selects the newest task with a unique key. A call rejects with `FAILED_PRECONDITION` if that leaves tasks of several
 * types or groups.
 */
export interface TaskKey {
  queue: string;
  uniqueKey: string;
  /** Default: any type. */
  type?: string | undefined;
  /** An empty string selects the tasks without a group. Default: any group. */
  group?: string | undefined;
}

/** A task ID, the uid of an outbox row, a task, or a unique key. */
export type TaskTarget = string | { id: string } | TaskKey;

/** What a deletion did with children, at any depth, and events. */
export interface RelatedTasks {
  deleted: number;
  /** These are still running. The broker deletes them when they end. */
  pending: number;
  /** These stay. A warning gives the reason. */
  kept: number;
}

/** The outcome of a deletion or its dry run. After a lost response, it counts only what the retry found. */
export interface Deletion {
  deleted: number;
  related: RelatedTasks;
  warnings: string[];
}

/** Where anybody may read a result, and until when. */
export interface ResultLink {
  url: string;
  expireTime: Date;
}

/** Which tasks: those that everything that is set fits. */
export interface TaskFilter {
  queue: string;
  states?: readonly TaskState[] | undefined;
  type?: string | undefined;
  tag?: string | undefined;
  key?: string | undefined;
  group?: string | undefined;
  /** Tasks with this unique key, whether or not they still hold it. */
  uniqueKey?: string | undefined;
  /** Created at or after. */
  startCreateTime?: Moment | undefined;
  /** Created before. */
  endCreateTime?: Moment | undefined;
  /** A part of the last error's type or message. */
  error?: string | undefined;
  /** A condition on payloads that are JSON: `payload.customer == 42`. */
  where?: string | undefined;
  /** The direct children of the task with this ID. */
  parent?: string | undefined;
  /** Only tasks with `isWorkflow`. */
  workflows?: boolean | undefined;
  /** Workflows that are pinned to this release. */
  release?: string | undefined;
  /** Only workflows with `stop`. */
  stopped?: boolean | undefined;
  /** Running tasks on the worker with this name. */
  worker?: string | undefined;
}

/** Selects tasks of all queues that the caller may read. */
export type TaskSearch = Omit<TaskFilter, 'queue'>;

/** A time that is not known exactly, in milliseconds from now. */
export interface TimeEstimate {
  expected?: number | undefined;
  low?: number | undefined;
  high?: number | undefined;
}

export interface WaitReason {
  /** A `WaitReason.Code` of the API in lowercase, such as `prefetched` or `suspect`. */
  code?: string | undefined;
  /** The same in a sentence. */
  text: string;
  taskIds: string[];
  throttle: string;
  endTime?: Date | undefined;
}

/** Why a task does not run, and when it may. */
export interface Explanation {
  taskId?: string;
  state: TaskState;
  reasons: WaitReason[];
  /** How many tasks run before it. */
  position?: { expected: number; low: number; high: number } | undefined;
  startsIn?: TimeEstimate | undefined;
  /** For an unfinished task with the option `cache`: whether its result will be cached. */
  cache: string;
}

export interface LogLine {
  time?: Date | undefined;
  attempt: number;
  text: string;
}

export interface TaskLog {
  lines: LogLine[];
  /** `log` with it tells what came later. */
  lastPosition: number;
  /** Lines are missing, for the task has logged more than the broker keeps. */
  truncated: boolean;
}

/** A task that has finished, as a subscription tells it. */
export interface FinishedTask {
  id: string;
  state: TaskState;
  type: string;
  attempt: number;
  time?: Date | undefined;
  deadReason?: DeadReason | undefined;
}

export interface SubscriptionUpdate {
  tasks: FinishedTask[];
  /** Tasks that were left out, for this reader was too slow. */
  missed: number;
  /** The broker was away: tasks that finished meanwhile are not told. */
  gap: boolean;
}

export type { ErrorCode };
