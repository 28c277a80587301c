// The public types that graphs and durable handlers share. Fields are those of `proto/penstock/v1/workflow_service.proto`.
import type { RetriedStep, TaskError, TaskOptions, TaskState, TaskTarget } from '../task_types';

/** A child has one parent, so it cannot have a unique key. */
export interface ChildOptions<Cost = number> extends Omit<TaskOptions<Cost>, 'uniqueKey' | 'withSignal'> {
  /** Default: the queue of the task definition, or else the parent's. */
  queue?: string | undefined;
}

/** The result of a failure that `allowFailure` or `maxFailures` tolerates. */
export type Tolerated<Setting> = Setting extends 0 | false ? never : null;

export type StepCondition = 'success' | 'failure' | 'always';

/** A task ID, a task, or the unfinished task that holds a unique key. */
export type SignalTarget = TaskTarget;

/** The result of a step or the value of a signal. */
export interface ValueView {
  /** How much of the value `data` contains. For a preview, `getWorkflow` with `step` returns all of it. */
  extent: 'complete' | 'preview' | 'truncated' | 'not_retained' | 'withheld';
  data: Buffer;
  contentType: string;
  /** The size of the whole value, or 0 if it is unknown. */
  size: number;
  /** Decodes the value like a result. Throws unless it is complete. */
  decode(): unknown;
}

export interface StepStatus {
  name: string;
  kind: 'run' | 'sleep' | 'signal' | 'call' | 'map' | 'callback' | 'select' | 'defer';
  state: 'pending' | 'running' | 'completed' | 'failed' | 'skipped' | 'cancelled';
  startTime?: Date | undefined;
  endTime?: Date | undefined;
  /** When a sleep ends, a wait for a signal times out, or a `run` step is retried. */
  wakeTime?: Date | undefined;
  dependsOn: string[];
  /** The child of a call, or the first failed child of a fan-out. */
  taskId: string;
  /** The type of the children, or the name of the signal. */
  type: string;
  error?: TaskError | undefined;
  timedOut: boolean;
  sender: string;
  /** The children of a fan-out so far, and how many of them have completed and failed. */
  children: number;
  completed: number;
  failed: number;
  /** Whether a fan-out has all its children. */
  sealed: boolean;
  when?: StepCondition | undefined;
  allowFailure: boolean;
  /** The case that ended a select. Each case is a step named `SELECT/CASE`. */
  winner?: string;
  /** The failed attempts of a `run` step that has its own retry policy. */
  attempts?: number;
  /** Whether the handler has continued after the step's failure, which makes the failure final. */
  handled?: boolean;
  /** The children that are being retried after a failure. 1 for a `run` step that is being retried. */
  retrying?: number;
  lastFailure?: RetriedStep | undefined;
  /** With `includeValues`: the result of a completed step, or its signal. Absent for a sleep, timeout or fan-out. */
  value?: ValueView | undefined;
}

export interface WorkflowStatus {
  steps: StepStatus[];
  /** Whether the task is a graph, as opposed to a durable handler. */
  graph: boolean;
  unreadSignals: { name: string; sender: string; sendTime?: Date | undefined; value?: ValueView | undefined }[];
  /** The state that the task will have once its children have ended, if that is already decided. */
  ending?: TaskState | undefined;
}
