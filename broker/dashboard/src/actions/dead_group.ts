import { call } from '../api/connect';
import type { DeadGroup } from '../rules/dead_groups';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { count, some } from '../text/format';
import type { Action } from './action';
import { bulkAction } from './bulk';

// So many ids still make a line that can be pasted.
const idsAtOnce = 500;

/** For tasks without an error, such as expired ones, which no filter tells from the others. */
function oneByOne(verb: 'retry' | 'delete', { queue, tasks }: DeadGroup): Action {
  const ids = tasks.slice(0, idsAtOnce).map((task) => task.taskId);
  const part = ids.length < tasks.length ? `${count(ids.length)} of ` : '';
  const redrive = verb === 'retry';
  let done = 0;
  return {
    ...bulkAction(verb, { queue, states: ['TASK_STATE_DEAD'] }),
    offered: mayChange(redrive ? 'operate' : 'administer', queue),
    fields: [],
    count: undefined,
    concerns: () => `This concerns ${part}${some(tasks.length, 'dead task')}.`,
    line: () => command(redrive ? 'dead redrive' : 'task delete', ids),
    async run({ report }) {
      // A second try goes on where the first one failed.
      for (; done < ids.length; done++) {
        await call(redrive ? 'TaskService/RetryTask' : 'TaskService/DeleteTask', { taskId: ids[done] });
        report(`${count(done + 1)} of ${count(ids.length)}`);
      }
      return { text: `${redrive ? 'Redrove' : 'Deleted'} ${some(ids.length, 'task')}.` };
    },
  };
}

export function groupAction(verb: 'retry' | 'delete', group: DeadGroup): Action {
  const label = verb === 'retry' ? 'Redrive' : 'Delete';
  if (!group.filter) return { ...oneByOne(verb, group), verb: label };
  const action = bulkAction(verb, group.filter);
  return {
    ...action,
    verb: label,
    text: `They are of type ${group.type}, and their errors have "${group.filter.error ?? ''}" in them. ${action.text}`,
    concerns(fitting, values) {
      const more =
        fitting > group.tasks.length
          ? ` That is more than the ${count(group.tasks.length)} in the list: other errors have the same text, or not all were read.`
          : '';
      return `${action.concerns?.(fitting, values) ?? ''}${more}`;
    },
  };
}
