import { PenstockError } from './errors';

/** The content type of a result that was lost although its task completed. */
export const unavailableType = 'application/vnd.penstock.unavailable';

export function checkAvailable({ taskId, resultContentType }: { taskId: string; resultContentType: string }): void {
  if (resultContentType !== unavailableType) return;
  throw new PenstockError('DATA_LOSS', `task ${taskId} completed, but its result is unavailable; see the task's log`);
}
