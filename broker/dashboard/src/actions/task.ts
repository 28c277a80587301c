import { call } from '../api/connect';
import { isWaiting, stateOf, toDuration } from '../api/values';
import type { Task } from '../gen/api';
import { queueHref, taskHref } from '../state/route';
import { may, mayChange } from '../state/session';
import { command, keepingEmpty } from '../text/command';
import { ifGiven, parseSpan } from '../text/parse';
import { changed, requireChange, type Action } from './action';
import { payloadEditor, specChanges } from './payload';

function editTask({ taskId = '', spec = {}, state, priority = 5, revision = 0, withheld }: Task): Action {
  const retry = stateOf(state) === 'dead';
  const editor = payloadEditor(spec, !withheld && may('read-payloads', spec.queue));
  const fields = [
    { name: 'queue', label: 'Queue', initial: spec.queue, required: true },
    { name: 'priority', label: 'Priority (9 is highest)', initial: String(priority), required: true },
    ...editor.fields,
  ];
  const verb = retry ? 'Edit and retry' : 'Edit';
  return {
    offered: mayChange('operate', spec.queue) && (retry || isWaiting(stateOf(state))),
    verb,
    title: `${verb} ${taskId}`,
    text: `The task keeps its ID and history${retry ? ', and gets a new set of attempts' : ''}. ${editor.note}`,
    fields,
    line: (values) =>
      command('task update', [taskId], { ...keepingEmpty(changed(fields, values)), revision: String(revision), retry }),
    async run({ values }) {
      const edits = specChanges(requireChange(changed(fields, values)), values);
      await call('TaskService/UpdateTask', {
        taskId,
        spec: edits,
        updateMask: Object.keys(edits).join(','),
        revision,
        retry,
      });
      return { text: retry ? 'Task updated and retried.' : 'Task updated.' };
    },
  };
}

export function taskActions(task: Task): Action[] {
  const { taskId = '', spec: { queue = '', type = '' } = {} } = task;
  const state = stateOf(task.state);
  const operates = mayChange('operate', queue);
  const concerns = () => `This affects 1 task of type ${type} in ${queue}.`;
  const dead = state === 'dead';

  return [
    {
      offered: operates && (dead || state === 'scheduled' || state === 'retryable'),
      verb: dead ? 'Redrive' : 'Run now',
      title: dead ? `Redrive ${taskId}` : `Run ${taskId} now`,
      text: dead ? 'The task becomes available with a new set of attempts.' : 'The task becomes available immediately.',
      concerns,
      line: () => command('task retry', [taskId]),
      async run() {
        await call('TaskService/RetryTask', { taskId });
        return { text: 'The task is available.' };
      },
    },
    { ...editTask(task), concerns },
    {
      offered: operates && mayChange('enqueue', queue) && (dead || task.inputKept === true),
      verb: 'Rerun',
      title: `Rerun ${taskId}`,
      text: 'A new task with the same input is enqueued. The original is not changed.',
      concerns,
      line: () => command('task rerun', [taskId]),
      async run({ requestId }) {
        const made = await call('TaskService/RerunTask', { taskId, requestId });
        return { text: 'Enqueued 1 task.', link: { href: taskHref(made.taskId), text: 'View task' } };
      },
    },
    {
      offered: mayChange('read-payloads', queue) && state === 'completed',
      verb: 'Share result',
      title: `Share the result of ${taskId}`,
      text: 'Anyone with the signed URL can read the result without a token until the URL expires.',
      fields: [{ name: 'for', label: 'Expires after', hint: '24h' }],
      concerns,
      line: (values) => command('task link', [taskId], values),
      async run({ values }) {
        const lifetime = ifGiven(values.for, (text) => toDuration(parseSpan(text)));
        const { url } = await call('TaskService/CreateResultLink', { taskId, lifetime });
        return { text: 'Signed URL created.', copy: url };
      },
    },
    {
      offered: operates && (isWaiting(state) || (state === 'running' && !task.cancelRequested)),
      // Beside "Close", a bare "Cancel" would look like the way out of the dialog.
      verb: 'Cancel task',
      title: `Cancel ${taskId}`,
      text: state === 'running' ? 'The handler is asked to stop.' : 'The task will not run.',
      danger: true,
      fields: [{ name: 'reason', label: 'Reason', hint: 'Optional' }],
      concerns,
      line: (values) => command('task cancel', [taskId], values),
      async run({ values }) {
        const after = await call('TaskService/CancelTask', { taskId, reason: values.reason });
        return { text: stateOf(after.state) === 'running' ? 'Cancellation requested.' : 'Task cancelled.' };
      },
    },
    {
      offered: operates && state !== 'running' && state !== 'completed',
      verb: 'Delete',
      title: `Delete ${taskId}`,
      text: 'The task is permanently deleted, including its payload, attempts and log.',
      danger: true,
      concerns,
      line: () => command('task delete', [taskId]),
      async run() {
        await call('TaskService/DeleteTask', { taskId });
        return { text: 'Task deleted.', leaveTo: queueHref(queue) };
      },
    },
  ];
}
