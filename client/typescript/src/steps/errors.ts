import { PenstockError } from '../errors';
import { brand } from '../identity';
import type { TaskError } from '../task_types';
import { exceedsFollowUpLimit, isInstance, reportError } from '../worker/error_report';
import { RejectError, Snooze } from '../worker/outcomes';
import type { TaskContext } from '../worker/task_context';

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

const owners = new WeakMap<object, TaskContext>();

export function ownedBy(task: TaskContext, error: Error): Error {
  owners.set(error, task);
  return error;
}

/** Whether a step of another task of the batch threw this. */
export function belongsToOtherTask(thrown: unknown, task: TaskContext): boolean {
  return (owners.get(thrown as object) ?? task) !== task;
}

/** How the run ends after an invalid step or a failed request. */
export function outcomeOfStepError(name: string, error: unknown): Error {
  const code = isInstance(error, PenstockError) ? error.code : 'INVALID_ARGUMENT';
  const message = `step ${name}: ${reportError(error).message}`;
  if (code === 'INVALID_ARGUMENT' || code === 'FAILED_PRECONDITION' || exceedsFollowUpLimit(error))
    return new RejectError(message, { cause: error });
  return new PenstockError(code, message, { cause: error });
}
