// Queues, schedules, throttles and bulk jobs as people see them. Names, defaults and limits are those of
// `proto/penstock/v1`. Durations are milliseconds in answers.
import type { Moment, Span } from './span';
import type {
  DeadReason,
  Resettable,
  RelatedTasks,
  RetryPolicy,
  TaskFilter,
  TaskOptions,
  TaskSpec,
  TaskState,
  TimeEstimate,
} from './task_types';

export type { DeadReason };

/** What a queue does where its tasks say nothing else, and when it is full. What is left out stays, or has its default. */
export interface QueueSettings {
  /** `relaxed`: an enqueue is acknowledged before it is on disk. */
  durability?: 'sync' | 'relaxed' | undefined;
  retryPolicy?: RetryPolicy | undefined;
  /** How long completed and cancelled tasks are kept. */
  resultRetention?: Span | undefined;
  deadRetention?: Span | undefined;
  /** How long a task may wait before the queue is reported as late. Default: 1 min; 0: never. */
  lateThreshold?: Span | undefined;
  cancelledRetention?: Span | undefined;
  runTimeout?: Span | undefined;
  /** What becomes of a FIFO key when the task that holds it dies. */
  deadKeyPolicy?: 'release' | 'block' | undefined;
  /** What groups get of the queue's worker time, in proportion. */
  groupWeights?: Record<string, number> | undefined;
  /** How many tasks may wait; 0: no limit. */
  maxWaiting?: number | undefined;
  maxWaitingBytes?: number | undefined;
  /** Enqueues fail above this `storedBytes`. 0: the broker's limit applies. */
  maxStoredBytes?: number | undefined;
  /** Caps the retention of completed and cancelled tasks and cached results. 0: the broker's limit applies. */
  maxRetention?: Span | undefined;
  overflowPolicy?: 'reject' | 'drop_oldest' | undefined;
  /** Whether finished tasks keep their input. */
  keepInput?: boolean | undefined;
  /** How often a suspect may crash a worker before it is quarantined. Default 3. */
  maxCrashes?: number | undefined;
  /** Receives the tasks that run out of attempts, which otherwise become dead. An empty string removes it. */
  deadLetterQueue?: string | undefined;
  events?: EventSettings | undefined;
}

/** The settings to change. Null resets one to the broker's default, and so does `{}` for a nested setting. */
export interface QueueChange extends Resettable<Omit<QueueSettings, 'retryPolicy' | 'groupWeights' | 'events'>> {
  retryPolicy?: Resettable<RetryPolicy> | null | undefined;
  /** Groups that are not named keep their weights. Null removes a weight. */
  groupWeights?: Record<string, number | null> | null | undefined;
  /** Null turns events off. */
  events?: Resettable<EventSettings> | null | undefined;
}

/** Enqueues a CloudEvent whenever a task of the queue finishes. */
export interface EventSettings {
  /** Receives the events. It must exist. */
  queue?: string | undefined;
  /** Any of `completed`, `cancelled` and `dead`. Default: all three. */
  states?: readonly TaskState[] | undefined;
  includeResult?: boolean | undefined;
}

/** A part of a queue: tasks of a type, a group or a FIFO key. */
export interface QueuePart {
  type?: string | undefined;
  group?: string | undefined;
  key?: string | undefined;
}

export interface QueuePause extends QueuePart {
  /** When it ends by itself. */
  endTime?: Date | undefined;
  /** A handler asked for it. */
  cooled: boolean;
}

export interface QueueStats {
  scheduled: number;
  available: number;
  running: number;
  retryable: number;
  /** Workflows that are waiting for children, a sleep or a signal. */
  blocked: number;
  dead: number;
  /** Waiting or running tasks that are suspected of crashing workers. */
  suspects: number;
  enqueuedTotal: number;
  completedTotal: number;
  failedTotal: number;
  cancelledTotal: number;
  deadTotal: number;
  /** Age of the task that has been available for longest. */
  oldestAge?: number | undefined;
  /** Tasks a second, averaged over about 10 s. */
  enqueueRate: number;
  finishRate: number;
  /** Types with waiting tasks that no connected worker handles. */
  unhandledTypes: string[];
  waitingBytes: number;
  /** The size of unfinished and retained tasks, including results, logs and steps. */
  storedBytes?: number;
  /** Whether the broker is still counting older tasks. */
  storedBytesIncomplete?: boolean;
  /** The available tasks that came from `deadLetterSources`. */
  deadLettered?: number;
  deadLettersUnhandled?: boolean;
  /** The releases to which unfinished tasks are pinned, with their connected workers. */
  releases?: { release: string; tasks: number; workers: number }[];
  /** Workflows whose code cannot continue them. */
  stopped?: number;
  drainedIn?: TimeEstimate | undefined;
  /** The use of the result cache since the broker started or became the leader. */
  cache?: { hits: number; stale: number; joined: number; misses: number; invalidations: number } | undefined;
}

/** A current condition that an operator should know about; see docs/reference/findings.md. */
export interface Finding {
  code: string;
  severity?: 'problem' | 'notice' | undefined;
  subject: string;
  /** The task type, if the finding concerns only one. */
  type: string;
  cause: string;
  /** The command to run next. */
  command: string;
}

export interface Queue {
  name: string;
  /** Those in force. */
  settings?: QueueSettings | undefined;
  paused: boolean;
  draining: boolean;
  createTime?: Date | undefined;
  stats?: QueueStats | undefined;
  pauses: QueuePause[];
  /** The queues that have this one as their `deadLetterQueue`. */
  deadLetterSources?: string[];
  /** The settings that were set for this queue, such as `retry_policy.max_attempts`. The others follow the broker. */
  chosenSettings?: string[];
  /** What `penstock status` reports about this queue. */
  findings?: Finding[];
}

/** A FIFO key that a task holds. */
export interface HeldKey {
  key: string;
  taskId: string;
  state?: TaskState | undefined;
  runTime?: Date | undefined;
  /** Tasks behind it. */
  waiting: number;
  drainedIn?: TimeEstimate | undefined;
  pause?: QueuePause | undefined;
}

/** When a schedule makes a task: by `cron`, or every `interval`. */
export interface ScheduleTimes {
  /** Five fields, or six with the second before them; or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`. */
  cron?: string | undefined;
  interval?: Span | undefined;
  /** Of the cron fields, for instance `Europe/Berlin`. Default UTC. */
  timeZone?: string | undefined;
  startTime?: Moment | undefined;
  endTime?: Moment | undefined;
}

/** The task of a schedule. */
export interface ScheduledTask<Cost = number> extends Omit<
  TaskOptions<Cost>,
  'delay' | 'runTime' | 'expireTime' | 'files'
> {
  queue: string;
  type: string;
  payload?: unknown;
}

export interface ScheduleChange<Cost = number> {
  times?: ScheduleTimes | undefined;
  /** What each tick enqueues. */
  task?: ScheduledTask<Cost> | undefined;
  /** A task that was not started this long after it was made is dead. */
  startWithin?: Span | undefined;
  /** What becomes of ticks that came while the broker was away. */
  catchUp?: 'none' | 'one' | 'all' | undefined;
  /** What becomes of a tick while the last task is not finished. */
  overlap?: 'allow' | 'skip' | 'cancel_previous' | undefined;
  note?: string | undefined;
  /**
   * Omitted parts that return to their defaults, such as `times.endTime`, `task.priority` or `task.headers.NAME`.
   * `times` and `task` name all of theirs.
   */
  reset?: readonly string[] | undefined;
}

export interface NewSchedule<Cost = number> extends ScheduleChange<Cost> {
  times: ScheduleTimes;
  task: ScheduledTask<Cost>;
  /** It begins paused. */
  paused?: boolean | undefined;
}

export interface Schedule {
  name: string;
  times?: ScheduleTimes | undefined;
  task?: TaskSpec | undefined;
  startWithin?: number | undefined;
  catchUp?: 'none' | 'one' | 'all' | undefined;
  overlap?: 'allow' | 'skip' | 'cancel_previous' | undefined;
  note: string;
  paused: boolean;
  createTime?: Date | undefined;
  updateTime?: Date | undefined;
  /** The next ticks. */
  nextTimes: Date[];
  lastTickTime?: Date | undefined;
  lastTaskId: string;
  firedTotal: number;
  skippedTotal: number;
  missedTotal: number;
  failedTotal: number;
  /** Why the last tick made no task. */
  error: string;
  errorTime?: Date | undefined;
  /** It does not fire, because the workers that declared it were replaced by workers that do not. */
  suspended?: boolean;
  /** The most recent runs, newest first. */
  runs?: ScheduleRun[];
  /** The runs that have failed since the last success or pause. */
  failedRuns?: number;
  lastRunError?: string;
  /** A connected worker whose code declares the schedule, which therefore cannot be updated or deleted. */
  declaredBy?: string;
}

/** A task that a schedule has enqueued, and its outcome so far. */
export interface ScheduleRun {
  taskId: string;
  tickTime?: Date | undefined;
  state?: TaskState | undefined;
  failedAttempts: number;
  /** The start of the last error. Empty once the task has completed. */
  error: string;
}

export interface ThrottleRate {
  tasks: number;
  period?: Span | undefined;
  /** Tasks that may start at once after an idle time. Without it, at most `tasks` start in any period. */
  burst?: number | undefined;
}

/** Stops dispatch while too many attempts fail, and resumes it when probes succeed. `{}` adds one with defaults. */
export interface CircuitBreaker {
  /** The circuit opens when this percentage of the last `window` attempts has failed. Default 50. */
  failurePercent?: number | undefined;
  /** A number of attempts. Default 20. */
  window?: number | undefined;
  /** The time until the first probe, which doubles with each failed probe. Default 10 s. */
  openFor?: Span | undefined;
  /** The limit of that doubling. Default 5 min. */
  maxOpenFor?: Span | undefined;
  /** Only failures with these error types count. Default: all. */
  errorTypes?: readonly string[] | undefined;
}

export interface NewThrottle {
  /** Whose tasks it counts. Default: all. */
  queues?: readonly string[] | undefined;
  types?: readonly string[] | undefined;
  groups?: readonly string[] | undefined;
  keys?: readonly string[] | undefined;
  /** What it counts apart. */
  per?: 'all' | 'queue' | 'type' | 'group' | 'key' | undefined;
  /** Tasks that run at once. */
  maxRunning?: number | undefined;
  /** Tasks that start in a time. */
  rate?: ThrottleRate | undefined;
  /** `rate` or `maxRunning` counts this named cost, such as `tokens`, instead of tasks. */
  unit?: string | undefined;
  circuitBreaker?: CircuitBreaker | undefined;
  note?: string | undefined;
}

/** What is left out stays; `null` takes a limit or a restriction away. */
export type ThrottleChange = {
  [Name in keyof NewThrottle]: Name extends 'per' | 'note'
    ? NewThrottle[Name]
    : Name extends 'circuitBreaker'
      ? { [Field in keyof CircuitBreaker]: CircuitBreaker[Field] | null } | null | undefined
      : NewThrottle[Name] | null;
};

export interface Throttle {
  name: string;
  queues: string[];
  types: string[];
  groups: string[];
  keys: string[];
  per?: 'all' | 'queue' | 'type' | 'group' | 'key' | undefined;
  maxRunning?: number | undefined;
  rate?: ThrottleRate | undefined;
  unit?: string;
  note: string;
  createTime?: Date | undefined;
  updateTime?: Date | undefined;
  running: number;
  waitingMeters: number;
  meters: ThrottleMeter[];
  moreMeters: boolean;
  circuitBreaker?: CircuitBreaker | undefined;
  /** The circuits that are open or half-open. */
  openCircuits: number;
  /** The available tasks that it holds back. Lists omit it. */
  throttledTasks?: number;
  /** Whether those counts are lower bounds. */
  moreThrottledTasks?: boolean;
}

export interface ThrottleMeter {
  scope: string;
  running: number;
  available: number;
  state?: 'open' | 'full' | 'rate' | 'cooled' | undefined;
  openTime?: Date | undefined;
  waiting: number;
  circuit?: 'closed' | 'open' | 'half_open' | undefined;
  /** The failed attempts in the window of a closed circuit. */
  failures: number;
  throttledTasks?: number;
}

export interface BulkJobSpec {
  action: 'cancel' | 'retry' | 'delete' | 'rerun' | 'move' | 'set_release';
  /** The target of a move. Default: the queue from which each task was dead-lettered. */
  targetQueue?: string | undefined;
  /** Required with `set_release`. An empty string lets any worker continue the workflows. */
  targetRelease?: string | undefined;
  filter: TaskFilter;
  /** Tasks a second at most. */
  rate?: number | undefined;
  /** It is done when so many tasks have fitted. */
  limit?: number | undefined;
  /** Kept with the tasks that it cancels. */
  reason?: string | undefined;
  /** Only count what fits. */
  dryRun?: boolean | undefined;
}

export interface BulkJob {
  id: string;
  spec: BulkJobSpec;
  state: 'running' | 'done' | 'stopped' | 'failed';
  createTime?: Date | undefined;
  endTime?: Date | undefined;
  /** Tasks that it has looked at, that fitted, that were changed, and that could not be. */
  seen: number;
  matched: number;
  changed: number;
  skipped: number;
  error: string;
  /** The workflows that a retry has skipped, because their compensation has run. */
  compensatedWorkflowIds?: string[];
  /** For a deletion that includes completed tasks: their children and events. */
  related?: RelatedTasks | undefined;
  /** For such a deletion: the matching tasks that stay because they are running. */
  running?: number;
  /** The skipped tasks that were not redriven because a newer task has their unique key. */
  superseded?: number;
  /** The skipped tasks that were not redriven because they have expired. */
  expired?: number;
  /** For a retry without states: the scheduled and snoozed tasks that it has left waiting. */
  notDue?: number | undefined;
  /** The changed tasks that were running, so that a cancellation only asked them to stop. */
  askedToStop?: number;
  /** The tasks that cannot be rerun because their input was not kept. */
  withoutInput?: number;
  /** For a dry run: the matched tasks by state. */
  matchedStates?: { state?: TaskState | undefined; count: number }[];
  warnings?: string[];
}
