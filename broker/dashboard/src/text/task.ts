// Short descriptions of what happened to a task.
import { isCeleryTask } from '../celery/message';
import type { DeadReason, Task, TaskSpec } from '../gen/api';
import { stripAnsi } from './ansi';
import { some } from './format';

const deadReasons: Record<DeadReason, string> = {
  DEAD_REASON_UNSPECIFIED: '',
  DEAD_REASON_ATTEMPTS_USED_UP: 'Retries exhausted',
  DEAD_REASON_REJECTED: 'Rejected by the handler',
  DEAD_REASON_EXPIRED: 'Expired before it started',
  DEAD_REASON_DROPPED: 'Dropped from a full queue',
  DEAD_REASON_TIMED_OUT: 'Life timeout exceeded',
  DEAD_REASON_QUARANTINED: 'Quarantined after crashing workers',
  DEAD_REASON_CHILD_FAILED: 'Child failed',
};

/** In a schedule, a graph has a name but no type. */
export const typeOf = ({ type = '', workflow }: TaskSpec = {}): string => workflow?.name ?? type;

/** A Celery worker reports every failure as a rejection, so that reason says nothing. */
export const deadReasonOf = (task: Task): string =>
  task.deadReason === 'DEAD_REASON_REJECTED' && isCeleryTask(task)
    ? ''
    : deadReasons[task.deadReason ?? 'DEAD_REASON_UNSPECIFIED'];

export const deadHeadline = (task: Task): string =>
  task.deadReason === 'DEAD_REASON_ATTEMPTS_USED_UP'
    ? `Failed after ${some(task.attempt ?? 0, 'attempt')}`
    : deadReasonOf(task) || 'Failed';

export function lastErrorOf(task: Task): string {
  const { type, message } = task.lastError ?? {};
  // The message of a Python exception, such as a KeyError, often makes sense only with its type.
  return stripAnsi(isCeleryTask(task) ? [type, message].filter(Boolean).join(': ') : (message ?? type ?? ''));
}

/** "2 of 5". Celery does its own retries, so its tasks show no limit. */
export const attemptsOf = (task: Task, max: number | undefined): string =>
  `${task.attempt ?? 0}${max && !isCeleryTask(task) ? ` of ${max}` : ''}`;

/** Dead-lettering also increases the revision. */
export const editsOf = ({ revision = 0, deadLetterSource }: Task): number => revision - (deadLetterSource ? 1 : 0);

export function failingStepOf({ failingStep: { step = '', error } = {}, endTime }: Task): string {
  const text = stripAnsi([error?.type, error?.message].filter(Boolean).join(': '));
  return `${endTime ? 'Timed out while retrying' : 'Retrying'} step ${step}${text && `: ${text}`}`;
}

export const currentStepOf = ({ currentStep, previousStep }: Task): string | undefined =>
  currentStep ?? (previousStep && `after ${previousStep}`);
