export type { BatchHandler, BatchOptions, Handler, HandlerOptions, Middleware } from './handlers';
export { RejectError, Release, RetryError, Snooze, type CancelReason, type CoolScope } from './outcomes';
export { TaskCancelled, type TaskContext } from './task_context';
export { Worker, type WorkerOptions } from './worker';
