import { seenOf } from '../api/bulk_jobs';
import { call } from '../api/connect';
import { isUnfinished, isWaiting, num, stateOf, toDuration } from '../api/values';
import { isCeleryTask } from '../celery/message';
import { redriveTask } from '../dead_letter/redrive';
import type { ExplainTaskResponse, GetWorkflowResponse, Task } from '../gen/api';
import { queueHref, taskHref } from '../state/route';
import { may, mayChange, maySomewhere } from '../state/session';
import { command, keepingEmpty } from '../text/command';
import { relatedNotes, relatedOutcome } from '../text/deletion';
import { ifGiven, parseSpan } from '../text/parse';
import { changed, requireChange, type Action } from './action';
import { payloadEditor, specChanges } from './payload';
import { retryWorkflow, signalWorkflow } from './workflow';

const concernsOf =
  ({ spec: { queue = '', type = '' } = {} }: Task) =>
  () =>
    `This affects 1 task of type ${type} in ${queue}.`;

/** The dialog shows a Celery task's payload only with `raw`, because it contains what `argsrepr` hides. */
function editTask(task: Task, raw = false): Action {
  const { taskId = '', spec = {}, state, priority = 5, revision = 0, withheld } = task;
  const retry = stateOf(state) === 'dead';
  const readable = !withheld && may('read-payloads', spec.queue);
  const editor =
    readable && !may('enqueue', spec.queue)
      ? { fields: [], note: 'Editing the payload requires the enqueue permission.' }
      : payloadEditor(spec, readable);
  const concealed = isCeleryTask(task) && !raw;
  const revealable = concealed && !!spec.payload && editor.fields.length > 0;
  const movable = readable && maySomewhere('submit');
  const fields = [
    ...(movable ? [{ name: 'queue', label: 'Queue', initial: spec.queue, required: true }] : []),
    { name: 'priority', label: 'Priority (9 is highest)', initial: String(priority), required: true },
    ...(concealed ? [] : editor.fields),
  ];
  const verb = retry ? 'Edit and retry' : 'Edit';
  return {
    offered: mayChange('operate', spec.queue) && (retry || isWaiting(stateOf(state))),
    verb,
    title: `${verb} ${taskId}`,
    async refresh(signal) {
      const includePayload = may('read-payloads', spec.queue);
      return editTask((await call('TaskService/GetTask', { taskId, includePayload }, signal)).task ?? {}, raw);
    },
    concerns: concernsOf(task),
    variant: revealable ? { label: 'Edit the raw payload', action: editTask(task, true) } : undefined,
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

function cancelText(
  { state, cancelRequested }: Task,
  workflow: GetWorkflowResponse | undefined,
  leased: boolean,
): string {
  if (leased)
    return cancelRequested
      ? 'The lease ends immediately, even if the consumer is still working.'
      : 'The task is cancelled when its lease ends. Cancel it again to end the lease immediately.';
  if (workflow?.ending) return 'The workflow is already ending. To stop a cleanup step, cancel its task.';
  if (workflow?.graph) return 'Unfinished steps and their children are cancelled. Steps with "when: always" still run.';
  if (workflow) return 'The handler does not continue, and its unfinished children are cancelled.';
  return stateOf(state) === 'running' ? 'The handler is asked to stop.' : 'The task will not run.';
}

export function taskActions(task: Task, workflow?: GetWorkflowResponse, why?: ExplainTaskResponse): Action[] {
  const { taskId = '', spec: { queue = '', parent } = {} } = task;
  const state = stateOf(task.state);
  const operates = mayChange('operate', queue);
  const started = workflow?.steps?.some((step) => step.state !== 'STEP_STATE_PENDING') ?? false;
  const noun = workflow ? 'Workflow' : 'Task';
  const failsParent =
    parent && isUnfinished(state) ? ` This counts as a failure in step ${parent.step ?? ''} of its parent.` : '';
  const revivesParent = parent ? ' If its parent workflow is dead, the workflow continues too.' : '';
  const concerns = concernsOf(task);
  const dead = state === 'dead';
  const seen = seenOf(task);
  const leased = why?.reasons?.[0]?.code === 'CODE_LEASED';

  return [
    ...(workflow ? [signalWorkflow(task, workflow), retryWorkflow(task)] : []),
    redriveTask(task),
    {
      offered:
        operates && !task.supersededBy && ((dead && !workflow) || state === 'scheduled' || state === 'retryable'),
      verb: dead ? 'Redrive' : 'Run now',
      title: dead ? `Redrive ${taskId}` : `Run ${taskId} now`,
      text: dead
        ? `The task becomes available with a new set of attempts.${revivesParent}`
        : 'The task becomes available immediately.',
      concerns,
      line: () => command('task retry', [taskId]),
      async run() {
        await call('TaskService/RetryTask', { taskId, seen });
        return { text: 'The task is available.' };
      },
    },
    {
      offered: operates && leased && !task.cancelRequested,
      verb: 'End lease',
      title: `End the lease of ${taskId}`,
      text: 'The task becomes available without using an attempt. If the consumer is still working, the task runs twice.',
      danger: true,
      concerns,
      line: () => command('task retry', [taskId], { force: true }),
      async run() {
        // A later attempt has another lease.
        await call('TaskService/RetryTask', { taskId, force: true, seen: { ...seen, attempt: task.attempt ?? 0 } });
        return { text: 'The task is available.' };
      },
    },
    // Stored steps depend on the input, so the broker rejects changes to a started workflow.
    ...(started ? [] : [editTask(task)]),
    {
      offered: operates && mayChange('enqueue', queue) && (dead || task.inputKept === true),
      verb: 'Rerun',
      title: `Rerun ${taskId}`,
      text:
        'A new task with the same input is enqueued. The original is not changed.' +
        (workflow ? ' All steps run again.' : '') +
        (parent ? ' The new task has no parent, so the workflow does not receive its result.' : ''),
      concerns,
      line: () => command('task rerun', [taskId]),
      async run({ requestId }) {
        const made = await call('TaskService/RerunTask', { taskId, requestId, seen });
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
      offered:
        operates &&
        (isWaiting(state) || state === 'blocked' || leased || (state === 'running' && !task.cancelRequested)),
      // Beside "Close", a bare "Cancel" would look like the way out of the dialog.
      verb: `Cancel ${noun.toLowerCase()}`,
      title: `Cancel ${taskId}`,
      text: cancelText(task, workflow, leased) + failsParent,
      danger: true,
      fields: [
        { name: 'reason', label: 'Reason', hint: 'Optional' },
        ...(task.spec?.cache
          ? [{ name: 'force', label: 'Even if other callers share it', choices: ['no', 'yes'], initial: 'no' }]
          : []),
      ],
      concerns,
      line: ({ reason, force }) => command('task cancel', [taskId], { reason, force: force === 'yes' }),
      async run({ values, requestId }) {
        const force = values.force === 'yes' || undefined;
        const after = await call('TaskService/CancelTask', { taskId, reason: values.reason, requestId, force, seen });
        const text = isUnfinished(stateOf(after.state)) ? 'Cancellation requested.' : `${noun} cancelled.`;
        return { text };
      },
    },
    {
      offered: operates && state !== 'running',
      verb: 'Delete',
      title: `Delete ${taskId}`,
      text:
        'The task is permanently deleted, including its payload, result, attempts and log.' +
        (started ? ' Its steps, signals and children are deleted too.' : '') +
        failsParent,
      danger: true,
      concerns,
      async count(signal) {
        const { preview = {} } = await call('TaskService/PreviewDeleteTask', { taskId }, signal);
        return { total: num(preview.deleted), notes: relatedNotes([preview]) };
      },
      line: () => command('task delete', [taskId]),
      async run({ requestId }) {
        const { related, warnings } = await call('TaskService/DeleteTask', { taskId, requestId, seen });
        const text = `Task deleted.${relatedOutcome(num(related?.deleted))}`;
        return { text, warning: warnings?.join('; '), leaveTo: queueHref(queue) };
      },
    },
  ];
}
