import type { TaskError } from '../task_types';
import { RejectError, Snooze } from '../worker/outcomes';

/** A child of `step.call` or `step.map` did not complete. If the handler does not catch it, the task is dead. */
export class ChildFailed extends RejectError {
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
  override readonly name: string = 'Suspended';

  constructor(readonly steps: readonly string[]) {
    super(0);
    this.message = `the task is suspended until one of these steps ends: ${steps.join(', ')}`;
  }
}
