import { brand } from '../identity';
import type { TaskError } from '../task_types';
import { isInstance, nameOf, reportError } from '../worker/error_report';
import { RejectError, Release, RetryError, Snooze } from '../worker/outcomes';

/** A child of `step.call` or `step.map` did not complete. If the handler does not catch it, the task is dead. */
export class ChildFailed extends RejectError {
  static {
    brand(this, 'ChildFailed');
  }

  override readonly name: string = 'ChildFailed';

  constructor(
    readonly step: string,
    /** The child that failed. */
    readonly taskId: string,
    readonly error: TaskError,
  ) {
    super(`step ${step} (task ${taskId}) failed: ${error.type === '' ? '' : `${error.type}: `}${error.message}`);
  }
}

/** Ends a run that waits for steps. It is not a failure. Only middleware and batch handlers see it. */
export class Suspended extends Snooze {
  static {
    brand(this, 'Suspended');
  }

  override readonly name: string = 'Suspended';

  constructor(readonly steps: readonly string[]) {
    super(0);
    this.message = `the task is suspended until one of these steps ends: ${steps.join(', ')}`;
  }
}

/** Whether the error selects an outcome for the task. A step never stores such an error. */
export function isControlError(thrown: unknown): boolean {
  return [RejectError, Release, RetryError, Snooze].some((type) => isInstance<Error>(thrown, type));
}

/** The stored form of what a step's body threw. */
export function encodeError(thrown: unknown): TaskError {
  return { type: nameOf(thrown), message: reportError(thrown).message, detail: '' };
}

export function restoreError(stored: TaskError | undefined): Error {
  return Object.assign(new Error(stored?.message), { name: stored?.type ?? 'Error' });
}
