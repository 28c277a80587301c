import { sizeOf } from '../api/bulk_jobs';
import { asCallError, call } from '../api/connect';
import { allPages, countTasks } from '../api/lists';
import { num, toDuration, toTaskState, waitingOf } from '../api/values';
import type { HeldKey, Queue, QueuePause, QueueStats, TaskFilter } from '../gen/api';
import { partOf } from '../text/pause';
import { href, taskHref } from '../state/route';
import { mayChange, session } from '../state/session';
import { command } from '../text/command';
import { some } from '../text/format';
import { ifGiven, parseCount, parseSpan } from '../text/parse';
import type { Action, DryRun, Values } from './action';
import { bulkCommand, deletableStates, matchingAction } from './bulk';
import { checkPayload, newPayload, payloadEditor } from './payload';

const statsOf = async (name: string, signal?: AbortSignal) =>
  (await call('AdminService/GetQueue', { name }, signal)).queue?.stats;

const countWaiting = (name: string) => async (signal: AbortSignal) => waitingOf(await statsOf(name, signal));

const queueHas = (count: number) => `The queue has ${some(count, 'waiting task')}.`;

export function pauseQueue({ name = '', paused }: Queue): Action {
  const kinds: Values = { 'one type': 'type', 'one group': 'group', 'one FIFO key': 'key' };
  const part = ({ part = '', which }: Values): Values => (kinds[part] ? { [kinds[part]]: which } : {});
  return {
    offered: mayChange('operate', name) && !paused,
    verb: 'Pause',
    title: `Pause ${name}`,
    text: 'The broker stops dispatching tasks. Running tasks continue, and new tasks are still accepted.',
    fields: [
      { name: 'part', label: 'Scope', choices: ['entire queue', ...Object.keys(kinds)], initial: 'entire queue' },
      { name: 'which', label: 'Name', required: true, shown: ({ part = '' }) => part in kinds },
      { name: 'for', label: 'Duration', hint: 'Indefinite, or e.g. 1h' },
    ],
    count: countWaiting(name),
    concerns: queueHas,
    line: (values) => command('queue pause', [name], { ...part(values), for: values.for }),
    async run({ values }) {
      if (!kinds[values.part ?? ''] !== !values.which) {
        throw new Error('Enter the name of the type, group or FIFO key to pause');
      }
      const duration = ifGiven(values.for, (text) => toDuration(parseSpan(text)));
      await call('AdminService/PauseQueue', { name, ...part(values), duration });
      const what = partOf(part(values));
      return { text: `Paused ${what ? `${what} of ` : ''}${name}.` };
    },
  };
}

/** Ends one pause; without one, the pause and the drain of the whole queue. */
export function resumeQueue({ name = '', paused, draining }: Queue, pause?: QueuePause): Action {
  const { type, group, key } = pause ?? {};
  const part = partOf({ type, group, key });
  const everywhere = pause?.cooled && !session.value.data?.accessControlled;
  const what = part ? `${part} of ${name}` : name;
  return {
    offered: mayChange('operate', name) && !!(pause ?? paused ?? draining),
    verb: 'Resume',
    title: `Resume ${what}`,
    text: part
      ? `These tasks are dispatched again${everywhere ? ' in all queues' : ''}. Other pauses remain in effect.`
      : 'The queue accepts and dispatches tasks again. Paused types, groups and keys remain paused.',
    count: countWaiting(name),
    concerns: queueHas,
    line: () => command('queue resume', [name], { type, group, key }),
    async run() {
      await call('AdminService/ResumeQueue', { name, type, group, key });
      return { text: `Resumed ${what}.` };
    },
  };
}

export const drainQueue = ({ name = '', draining }: Queue): Action => ({
  offered: mayChange('operate', name) && !draining,
  verb: 'Drain',
  title: `Drain ${name}`,
  text: 'New tasks are rejected until the queue is resumed. Existing tasks are still processed.',
  danger: true,
  count: countWaiting(name),
  concerns: queueHas,
  line: () => command('queue drain', [name]),
  async run() {
    await call('AdminService/DrainQueue', { name });
    return { text: `Draining ${name}.` };
  },
});

const purgedStates = (['scheduled', 'available', 'blocked', 'retryable'] as const).map(toTaskState);

export const purgeQueue = ({ name = '' }: Queue): Action => ({
  ...matchingAction('delete', { queue: name, states: purgedStates }),
  verb: 'Purge',
  title: `Purge queue ${name}`,
  text: 'The scheduled, available, blocked and retryable tasks counted above are permanently deleted. Tasks enqueued after the count are not affected. Deleting a workflow cancels its children, and deleting a child fails its step.',
  fields: [],
  variant: {
    label: 'Include finished tasks',
    action: {
      ...matchingAction('delete', { queue: name, states: deletableStates }),
      verb: 'Purge',
      title: `Purge queue ${name}`,
      fields: [],
    },
  },
});

/** The broker keeps a dead-letter queue, so its tasks must not be deleted first. */
const deletionRefusal = ({ deadLetterSources }: Queue) =>
  deadLetterSources &&
  `This is the dead-letter queue of ${deadLetterSources.join(', ')}. Change that setting before you delete it`;

async function scheduleNotes(queue: string, signal: AbortSignal): Promise<string[]> {
  const schedules = await allPages(async (pageToken) => {
    const page = await call('ScheduleService/ListSchedules', { pageSize: 1000, pageToken }, signal);
    return [page.schedules, page.nextPageToken];
  });
  const names = schedules.filter(({ task }) => task?.queue === queue).map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `This queue is fed by ${some(names.length, 'schedule')}: ${names.join(', ')}. The next run creates the queue again, with the default settings`,
  ];
}

export function deleteQueue({ name = '' }: Queue): Action {
  const filter: TaskFilter = { queue: name, states: [...purgedStates, 'TASK_STATE_DEAD'] };
  const deleteTasks = matchingAction('delete', filter);
  // Completed and cancelled tasks are deleted with the queue, so they are counted too.
  const finished: TaskFilter = { queue: name, states: ['TASK_STATE_COMPLETED', 'TASK_STATE_CANCELLED'] };
  let counted: { stats?: QueueStats; retained: number } = { retained: 0 };
  const checkIdle = async (maxCancelled = 0) => {
    const { queue = {} } = await call('AdminService/GetQueue', { name });
    const refusal = deletionRefusal(queue);
    if (refusal) throw new Error(refusal);
    const { stats } = queue;
    const growth = (total: 'completedTotal' | 'cancelledTotal') =>
      Math.abs(num(stats?.[total]) - num(counted.stats?.[total]));
    if (stats?.running || growth('completedTotal') > 0 || growth('cancelledTotal') > maxCancelled) {
      throw new Error(
        'The queue was kept because tasks are running or have finished since the count. Pause the queue, and reopen this dialog when no tasks are running',
      );
    }
  };
  return {
    ...deleteTasks,
    verb: 'Delete',
    title: `Delete queue ${name}`,
    text: 'The tasks counted above are permanently deleted, followed by the queue and its settings. Completed and cancelled workflows are deleted with their children in other queues. If new tasks arrive first, they and the queue are kept.',
    fields: [],
    needsTasks: false,
    async count(signal, report) {
      const { queue = {} } = await call('AdminService/GetQueue', { name }, signal);
      const refusal = deletionRefusal(queue);
      if (refusal) return { total: 0, refusal };
      const { values } = await countTasks(finished, Infinity, signal);
      counted = {
        stats: queue.stats,
        retained: num(values.get('completed')) + num(values.get('cancelled')),
      };
      const tasks = await deleteTasks.count(signal, report);
      const feeders = await scheduleNotes(name, signal).catch((error: unknown) => [
        `Could not check whether a schedule feeds this queue: ${asCallError(error).message}`,
      ]);
      const dryRun: DryRun = typeof tasks === 'number' ? { total: tasks } : tasks;
      return { ...dryRun, notes: [...(dryRun.notes ?? []), ...feeders] };
    },
    concerns: (total) =>
      counted.retained > 0
        ? `${some(total, 'unfinished or dead task')} and ${some(counted.retained, 'finished task')} will be deleted.`
        : `${some(total, 'task')} will be deleted.`,
    line: () => `${bulkCommand('delete', [{ filter }])} &&\n${command('queue delete', [name])}`,
    async run(run) {
      await checkIdle();
      const { text } = await deleteTasks.run(run);
      // Deleting a workflow cancels its children, which were counted too.
      await checkIdle(counted.stats?.blocked ? sizeOf(run.batches) : 0);
      try {
        await call('AdminService/DeleteQueue', { name });
      } catch (cause) {
        if (asCallError(cause).code !== 'failed_precondition') throw cause;
        throw new Error(`${text} The queue was kept because it still has tasks. Reopen this dialog to count them`, {
          cause,
        });
      }
      return { text: `Deleted ${name}.`, leaveTo: href('queues') };
    },
  };
}

export const releaseKey = (queue: string, { key = '', state, waiting }: HeldKey): Action => ({
  offered: mayChange('operate', queue) && (state === 'TASK_STATE_DEAD' || state === 'TASK_STATE_RETRYABLE'),
  verb: 'Release',
  title: `Release FIFO key ${key}`,
  text: 'The next task with this key runs before the blocking task has completed, which breaks FIFO order.',
  danger: true,
  concerns: () => `${some(num(waiting), 'task')} will be unblocked.`,
  line: () => command('key release', [queue, key]),
  async run() {
    await call('AdminService/ReleaseKey', { queue, key });
    return { text: `Released ${key}.` };
  },
});

export const enqueue = ({ name = '', draining }: Queue): Action => ({
  offered: mayChange('submit', name) && !draining,
  verb: 'Enqueue',
  title: `Enqueue a task in ${name}`,
  text: 'The task is processed like any other task in this queue.',
  fields: [
    { name: 'type', label: 'Type', hint: 'e.g. mail.send', required: true },
    ...payloadEditor(newPayload, true).fields,
    { name: 'delay', label: 'Delay', hint: 'None, or e.g. 10m' },
    { name: 'priority', label: 'Priority (9 is highest)', hint: '5' },
  ],
  line: ({ type, payload, ...options }) => command('enqueue', [name, type || 'TYPE', payload], options),
  async run({ values, requestId }) {
    checkPayload(values);
    const task = {
      queue: name,
      type: values.type,
      payloadText: values.payload,
      contentType: values['content-type'],
      delay: ifGiven(values.delay, (text) => toDuration(parseSpan(text))),
      priority: ifGiven(values.priority, parseCount),
    };
    const { result } = await call('TaskService/Enqueue', { requestId, task });
    return { text: 'Enqueued 1 task.', link: { href: taskHref(result?.taskId), text: 'View task' } };
  },
});
