import { call } from '../api/connect';
import { isWaiting, stateOf, toDuration } from '../api/values';
import type { Task } from '../gen/api';
import { queueHref, taskHref } from '../state/route';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { ifGiven, parseCount, parseSpan } from '../text/parse';
import { changed, requireChange, type Action } from './action';

export function taskActions(task: Task): Action[] {
  const { taskId = '', spec: { queue = '', type = '' } = {} } = task;
  const state = stateOf(task.state);
  const operates = mayChange('operate', queue);
  const concerns = () => `This concerns 1 task, of type ${type} in ${queue}.`;
  const dead = state === 'dead';
  const changeable = [
    { name: 'priority', label: 'Priority (9 is most urgent)', initial: String(task.priority ?? 5) },
    { name: 'queue', label: 'Queue', initial: queue },
  ];
  return [
    {
      offered: operates && (dead || state === 'scheduled' || state === 'retryable'),
      verb: dead ? 'Redrive' : 'Run now',
      title: dead ? `Redrive ${taskId}` : `Run ${taskId} now`,
      text: dead ? 'It is available again, with its attempts counted from 0.' : 'It does not wait for its time.',
      concerns,
      line: () => command('task retry', [taskId]),
      async run() {
        await call('TaskService/RetryTask', { taskId });
        return { text: 'The task is available.' };
      },
    },
    {
      offered: operates && isWaiting(state),
      verb: 'Change',
      title: `Change ${taskId}`,
      text: 'It gets another priority, or moves to another queue.',
      fields: changeable,
      concerns,
      line: (values) => command('task update', [taskId], changed(changeable, values)),
      async run({ values }) {
        const changes = requireChange(changed(changeable, values));
        await call('TaskService/UpdateTask', {
          taskId,
          spec: { queue: changes.queue, priority: ifGiven(changes.priority, parseCount) },
          updateMask: Object.keys(changes).join(','),
        });
        return { text: 'Changed the task.' };
      },
    },
    {
      offered: operates && mayChange('enqueue', queue) && (dead || task.inputKept === true),
      verb: 'Rerun',
      title: `Rerun ${taskId}`,
      text: 'A new task with the same input is enqueued. This one stays as it is.',
      concerns,
      line: () => command('task rerun', [taskId]),
      async run({ requestId }) {
        const made = await call('TaskService/RerunTask', { taskId, requestId });
        return { text: 'Enqueued 1 task.', link: { href: taskHref(made.taskId), text: 'See the task' } };
      },
    },
    {
      offered: mayChange('read-payloads', queue) && state === 'completed',
      verb: 'Make a link',
      title: `Make a link to the result of ${taskId}`,
      text: 'Anybody who has the link can read the result, without a token, until the link ends.',
      fields: [{ name: 'for', label: 'For how long', hint: '24h' }],
      concerns,
      line: (values) => command('task link', [taskId], values),
      async run({ values }) {
        const lifetime = ifGiven(values.for, (text) => toDuration(parseSpan(text)));
        const { url } = await call('TaskService/CreateResultLink', { taskId, lifetime });
        return { text: 'This is the link.', copy: url };
      },
    },
    {
      offered: operates && (isWaiting(state) || (state === 'running' && !task.cancelRequested)),
      // Beside "Close", a bare "Cancel" would look like the way out of the dialog.
      verb: 'Cancel task',
      title: `Cancel ${taskId}`,
      text: state === 'running' ? 'Its handler is asked to stop.' : 'It will never run.',
      danger: true,
      fields: [{ name: 'reason', label: 'Reason', hint: 'kept with the task' }],
      concerns,
      line: (values) => command('task cancel', [taskId], values),
      async run({ values }) {
        const after = await call('TaskService/CancelTask', { taskId, reason: values.reason });
        return { text: stateOf(after.state) === 'running' ? 'Asked the handler to stop.' : 'Cancelled the task.' };
      },
    },
    {
      offered: operates && state !== 'running' && state !== 'completed',
      verb: 'Delete',
      title: `Delete ${taskId}`,
      text: 'It is deleted for good, with its payload, attempts and log.',
      danger: true,
      concerns,
      line: () => command('task delete', [taskId]),
      async run() {
        await call('TaskService/DeleteTask', { taskId });
        return { text: 'Deleted the task.', leaveTo: queueHref(queue) };
      },
    },
  ];
}
