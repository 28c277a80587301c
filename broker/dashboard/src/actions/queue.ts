import { call } from '../api/connect';
import { num, toDuration, waitingOf } from '../api/values';
import type { HeldKey, Queue, QueuePause } from '../gen/api';
import { partOf } from '../rules/troubles';
import { href, taskHref } from '../state/route';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { some } from '../text/format';
import { ifGiven, parseCount, parseSpan } from '../text/parse';
import type { Action, Values } from './action';

const statsOf = async (name: string, signal: AbortSignal) =>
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
    text: 'No more tasks are handed out. Running tasks go on, and new ones are accepted.',
    fields: [
      { name: 'part', label: 'What', choices: ['the whole queue', ...Object.keys(kinds)], initial: 'the whole queue' },
      { name: 'which', label: 'Which', hint: 'type, group or key' },
      { name: 'for', label: 'For how long', hint: 'until it is resumed; or 30m' },
    ],
    count: countWaiting(name),
    concerns: queueHas,
    line: (values) => command('queue pause', [name], { ...part(values), for: values.for }),
    async run({ values }) {
      if (!kinds[values.part ?? ''] !== !values.which) {
        throw new Error('choose a type, group or FIFO key and name it, or leave "Which" empty for the whole queue');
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
  const what = part ? `${part} of ${name}` : name;
  return {
    offered: mayChange('operate', name) && !!(pause ?? paused ?? draining),
    verb: 'Resume',
    title: `Resume ${what}`,
    text: part
      ? `Its tasks are handed out again${pause?.cooled ? ', in all queues' : ''}. Other pauses stay.`
      : 'The queue hands out and accepts tasks again. Pauses of single types, groups and keys stay.',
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
  text: 'New tasks are refused until the queue is resumed. Those that it has are run.',
  danger: true,
  count: countWaiting(name),
  concerns: queueHas,
  line: () => command('queue drain', [name]),
  async run() {
    await call('AdminService/DrainQueue', { name });
    return { text: `Draining ${name}.` };
  },
});

export const purgeQueue = ({ name = '' }: Queue): Action => ({
  offered: mayChange('administer', name),
  verb: 'Purge',
  title: `Purge ${name}`,
  text: 'Scheduled, available and retryable tasks are deleted for good. Running, finished and dead ones stay.',
  danger: true,
  typed: name,
  count: countWaiting(name),
  concerns: (count) => `This deletes ${some(count, 'waiting task')}.`,
  line: () => command('queue purge', [name]),
  async run() {
    const { purged } = await call('AdminService/PurgeQueue', { name });
    return { text: `Deleted ${some(num(purged), 'task')} of ${name}.` };
  },
});

export const deleteQueue = ({ name = '' }: Queue): Action => ({
  offered: mayChange('administer', name),
  verb: 'Delete',
  title: `Delete ${name}`,
  text: 'The queue is deleted for good, with its settings. The broker refuses that while tasks of it run.',
  danger: true,
  typed: name,
  async count(signal) {
    const stats = await statsOf(name, signal);
    return waitingOf(stats) + num(stats?.dead);
  },
  concerns: (count) => `This deletes ${some(count, 'waiting or dead task')}.`,
  line: () => command('queue delete', [name], { force: true }),
  async run() {
    await call('AdminService/DeleteQueue', { name, force: true });
    return { text: `Deleted ${name}.`, leaveTo: href('queues') };
  },
});

export const releaseKey = (queue: string, { key = '', state, waiting }: HeldKey): Action => ({
  offered: mayChange('operate', queue) && (state === 'TASK_STATE_DEAD' || state === 'TASK_STATE_RETRYABLE'),
  verb: 'Release',
  title: `Release the FIFO key ${key}`,
  text: 'The next task of the key runs although the one before it is not done, so their order is broken.',
  danger: true,
  concerns: () => `This lets ${some(num(waiting), 'task')} go on.`,
  line: () => command('key release', [queue, key]),
  async run() {
    await call('AdminService/ReleaseKey', { queue, key });
    return { text: `Released ${key}.` };
  },
});

export const enqueue = ({ name = '', draining }: Queue): Action => ({
  offered: mayChange('enqueue', name) && !draining,
  verb: 'Enqueue',
  title: `Enqueue a task in ${name}`,
  text: 'A worker runs it as any other.',
  fields: [
    { name: 'type', label: 'Type', hint: 'mail.send', required: true },
    { name: 'content-type', label: 'Content type', initial: 'application/json' },
    { name: 'payload', label: 'Payload', multiline: true },
    { name: 'delay', label: 'Delay', hint: 'none; or 10m' },
    { name: 'priority', label: 'Priority', hint: '5; 9 is most urgent' },
  ],
  line: ({ type, payload, ...options }) => command('enqueue', [name, type || 'TYPE', payload], options),
  async run({ values, requestId }) {
    const task = {
      queue: name,
      type: values.type,
      payloadText: values.payload,
      contentType: values['content-type'],
      delay: ifGiven(values.delay, (text) => toDuration(parseSpan(text))),
      priority: ifGiven(values.priority, parseCount),
    };
    const { result } = await call('TaskService/Enqueue', { requestId, task });
    return { text: 'Enqueued 1 task.', link: { href: taskHref(result?.taskId), text: 'See the task' } };
  },
});
