import type { Span } from '../span';
import type { Task } from '../task_types';

/** A value that the handler has emitted. */
export interface OutputItem<Value = unknown> {
  kind: 'item';
  /** Counts items and restarts from 1, across all attempts. */
  position: number;
  value: Value;
  /** The step whose body emitted the value, or an empty string. */
  step: string;
}

/** The handler or one of its steps runs again. */
export interface OutputRestart {
  kind: 'restart';
  position: number;
  attempt: number;
  /** Items without a step stay valid up to this position. */
  keepThrough: number;
  /** The steps whose items are obsolete. */
  steps: string[];
  /** Whether this restart makes the item obsolete. */
  discards: (item: Pick<OutputItem, 'position' | 'step'>) => boolean;
}

/** The last event. The task is completed, dead or cancelled. */
export interface OutputEnd {
  kind: 'end';
  task: Task;
}

export type OutputEvent<Value = unknown> = OutputItem<Value> | OutputRestart | OutputEnd;

export interface StreamOptions {
  /** Starts after this position. Default 0: from the beginning. */
  after?: number | undefined;
  /** The time limit of the whole stream. Default: none. */
  timeout?: Span | undefined;
  signal?: AbortSignal | undefined;
}
