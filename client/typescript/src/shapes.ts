// The options of the client's calls at run time. The compiler keeps each shape in step with its type.
import type * as admin from './admin_types';
import type { AnyShape, Shape } from './options';
import type { PageOptions } from './pages';
import type * as tasks from './task_types';

export const call: Shape<tasks.CallSettings> = { timeout: true, signal: true };

export const page: Shape<PageOptions> = { ...call, pageSize: true, pageToken: true };

const retryPolicy: Shape<tasks.RetryPolicy> = {
  maxAttempts: true,
  initialBackoff: true,
  multiplier: true,
  maxBackoff: true,
  jitter: true,
  backoff: true,
};

export const uniqueKey: Shape<tasks.UniqueKey> = { key: true, window: true, scope: true, conflict: true };

/** A policy that was read from the broker also has the key `effectiveKey`. */
const cache: Shape<NonNullable<tasks.TaskSpec['cache']>> = {
  ttl: true,
  staleWhileRevalidate: true,
  staleIfError: true,
  key: true,
  vary: true,
  effectiveKey: true,
};

export const taskOptions: Shape<tasks.TaskOptions> = {
  delay: true,
  runTime: true,
  expireTime: true,
  startWithin: true,
  runTimeout: true,
  lifeTimeout: true,
  maxAttempts: true,
  retryPolicy,
  priority: true,
  key: true,
  group: true,
  uniqueKey: true,
  cache,
  withSignal: { name: true, value: true },
  cost: true,
  namedCosts: true,
  workerLabels: true,
  resultRetention: true,
  keepInput: true,
  headers: true,
  tags: true,
  contentType: true,
  files: true,
};

export const enqueueOptions: Shape<tasks.EnqueueOptions> = { ...taskOptions, ...call };

/** A spec that was read from the broker also has the keys `parent` and `signal`. */
export const newTask: Shape<tasks.NewTask & Pick<tasks.TaskSpec, 'parent'> & { signal?: undefined }> = {
  queue: true,
  type: true,
  payload: true,
  workflow: true,
  parent: true,
  signal: true,
  ...taskOptions,
};

function taskOptionsWithout(...names: string[]): AnyShape {
  return Object.fromEntries(Object.entries(taskOptions).filter(([name]) => !names.includes(name)));
}

export const childOptions: AnyShape = { queue: true, ...taskOptionsWithout('uniqueKey', 'withSignal') };

export const workflowOptions: AnyShape = {
  queue: true,
  failFast: true,
  ...taskOptionsWithout('maxAttempts', 'retryPolicy', 'runTimeout', 'workerLabels'),
};

export const workflowRun: AnyShape = { ...workflowOptions, output: true };

export const enqueueWorkflow: AnyShape = { ...workflowRun, ...call, input: true };

export const taskChange: Shape<tasks.TaskChange> = {
  ...taskOptions,
  queue: true,
  payload: true,
  clear: true,
  revision: true,
  release: true,
};

export const filter: Shape<tasks.TaskFilter> = {
  queue: true,
  states: true,
  type: true,
  tag: true,
  key: true,
  group: true,
  uniqueKey: true,
  startCreateTime: true,
  endCreateTime: true,
  error: true,
  where: true,
  parent: true,
  workflows: true,
  release: true,
  stopped: true,
  worker: true,
};

const events: Shape<admin.EventSettings> = { queue: true, states: true, includeResult: true };

export const queueSettings: Shape<admin.QueueSettings> = {
  durability: true,
  retryPolicy,
  resultRetention: true,
  deadRetention: true,
  lateThreshold: true,
  cancelledRetention: true,
  runTimeout: true,
  deadKeyPolicy: true,
  groupWeights: true,
  maxWaiting: true,
  maxWaitingBytes: true,
  maxStoredBytes: true,
  maxRetention: true,
  overflowPolicy: true,
  keepInput: true,
  maxCrashes: true,
  deadLetterQueue: true,
  events,
};

export const queuePart: Shape<admin.QueuePart> = { type: true, group: true, key: true };

export const times: Shape<admin.ScheduleTimes> = {
  cron: true,
  interval: true,
  timeZone: true,
  startTime: true,
  endTime: true,
};

export const scheduleChange: Shape<admin.ScheduleChange> = {
  times,
  task: newTask,
  startWithin: true,
  catchUp: true,
  overlap: true,
  note: true,
  reset: true,
};

export const newSchedule: Shape<admin.NewSchedule> = { ...scheduleChange, paused: true };

const rate: Shape<admin.ThrottleRate> = { tasks: true, period: true, burst: true };

const circuitBreaker: Shape<admin.CircuitBreaker> = {
  failurePercent: true,
  window: true,
  openFor: true,
  maxOpenFor: true,
  errorTypes: true,
};

export const throttle: Shape<admin.NewThrottle> = {
  queues: true,
  types: true,
  groups: true,
  keys: true,
  per: true,
  maxRunning: true,
  rate,
  unit: true,
  circuitBreaker,
  note: true,
};

export const bulkJob: Shape<admin.BulkJobSpec> = {
  action: true,
  targetQueue: true,
  targetRelease: true,
  filter,
  rate: true,
  limit: true,
  reason: true,
  dryRun: true,
};
