import { PenstockError } from '../errors';
import { brand } from '../identity';
import type { TaskError, WorkflowStop } from '../task_types';
import { exceedsFollowUpLimit, isInstance, reportError } from '../worker/error_report';
import { RejectError, Release, Snooze } from '../worker/outcomes';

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

/** The run ended while the body of a step with `maxAttempts: 1` was running. The body may have had its effect. */
export class StepInterrupted extends Error {
  static {
    brand(this, 'StepInterrupted');
  }

  override readonly name: string = 'StepInterrupted';

  constructor(readonly step: string) {
    super(`step ${step} was interrupted, and its only attempt may have had an effect`);
  }
}

/** Ends a run whose code cannot continue the workflow. Only middleware, hooks and batch handlers see it. */
export class WorkflowStopped extends RejectError {
  override readonly name: string = 'WorkflowStopped';

  constructor(
    readonly reason: WorkflowStop['reason'],
    readonly step: string,
    problem: string,
    options?: ErrorOptions,
  ) {
    super(`step ${step}: ${problem}`, options);
  }
}

export function mismatch(step: string, problem: string, options?: ErrorOptions): WorkflowStopped {
  const remedy = 'roll back or fix the code, and guard changes with step.patched or a release';
  return new WorkflowStopped('mismatch', step, `${problem}; ${remedy}`, options);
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

/** How the run ends after an error of a step that the handler cannot catch. */
export function outcomeOfStepError(name: string, cause: unknown): Error {
  if (isInstance(cause, WorkflowStopped) || isInstance(cause, Suspended) || isInstance(cause, Release)) return cause;
  const code = isInstance(cause, PenstockError) ? cause.code : 'INVALID_ARGUMENT';
  const { message } = reportError(cause);
  // Enqueue middleware can reject the task, as the handler can.
  if (isInstance(cause, RejectError)) return new RejectError(`step ${name}: ${message}`, { cause });
  if (code === 'FAILED_PRECONDITION') return mismatch(name, message, { cause });
  if (code !== 'INVALID_ARGUMENT' && !exceedsFollowUpLimit(cause))
    return new PenstockError(code, `step ${name}: ${message}`, { cause });
  return new WorkflowStopped('invalid_step', name, `${message}; after a fix, run \`penstock workflow retry\``, {
    cause,
  });
}
