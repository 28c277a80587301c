export { currentTask } from './current_task';
export type { BatchHandler, BatchOptions, Handler, HandlerOptions, Middleware, Periodic } from './handlers';
export type { WorkerHealth } from './health';
export type { WorkerHooks } from './hooks';
export type { Logger } from './logger';
export type { SandboxOptions, WorkerOptions } from './options';
export { RejectError, Release, RetryError, Snooze, type CancelReason, type CoolScope } from './outcomes';
export { TaskCancelled, type TaskContext } from './task_context';
export { Worker } from './worker';
