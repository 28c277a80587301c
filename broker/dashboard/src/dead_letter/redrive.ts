// A redrive moves dead-lettered tasks back to the queues in which they failed.
import type { Action } from '../actions/action';
import { matchingAction, selectionAction } from '../actions/bulk';
import type { Task } from '../gen/api';
import { queueHref } from '../state/route';
import { command } from '../text/command';

export const anySource = '*';

export const redriveQueue = (queue: string | undefined, source = anySource): Action => ({
  ...matchingAction('move', { queue, deadLetterSource: source }),
  verb: 'Redrive',
});

export function redriveTask(task: Task): Action {
  const { taskId = '', deadLetterSource: source = '' } = task;
  const action = selectionAction('move', [task]);
  return {
    ...action,
    offered: action.offered && !task.supersededBy,
    title: `Redrive ${taskId}`,
    text: `The task returns to ${source}, with a new ID and a new set of attempts.`,
    fields: [],
    line: () => command('dead redrive', [taskId]),
    run: async (run) => ({ ...(await action.run(run)), leaveTo: queueHref(source) }),
  };
}
