export type { Bulk, Queues, Schedules, Throttles } from './admin';
export type * from './admin_types';
export type * from './cache/types';
export { Client, EnqueuedTask, type ClientOptions } from './client';
export type { EnqueueMiddleware } from './enqueue_middleware';
export { PenstockError, type ErrorCode, type ErrorDetails } from './errors';
export type * from './files/types';
export type { JsonObject, JsonRequest, JsonValue } from './generic/types';
export { PartialEnqueueError } from './many/partial_enqueue';
export type * from './outbox/types';
export type * from './output/types';
export { Pages, type Page, type PageOptions } from './pages';
export { Raw, type Codec, type Codecs } from './payload';
export type { TlsOptions } from './rpc/endpoint';
export type { TokenOptions } from './rpc/token';
export type { Moment, Span } from './span';
export type * from './spool/types';
export { ChildFailed, StepInterrupted, Suspended } from './steps/errors';
export { registerErrors } from './steps/failures/classes';
export { after, onSignal } from './steps/select';
export type * from './steps/types';
export { defineTask, type PreparedTask, type TaskArguments, type TaskDefinition } from './task_definition';
export type * from './task_types';
export { ignoreWarning, type WarningCode } from './warnings';
export * from './worker/index';
export type * from './workflows/types';
export {
  Workflow,
  type GraphStepOptions,
  type StepFiles,
  type StepPayload,
  type InputRef,
  type StepRef,
  type WorkflowError,
  type WorkflowOptions,
  type WorkflowRunOptions,
} from './workflows/workflow';
