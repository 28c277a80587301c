import { call } from '../api/connect';
import { toDuration } from '../api/values';
import type { Throttle, ThrottlePer } from '../gen/api';
import { href } from '../state/route';
import { may, mayChange, maySomewhere, session } from '../state/session';
import { command } from '../text/command';
import { throttleRate } from '../text/format';
import { ifGiven, parseCount, parseRate } from '../text/parse';
import { changed, requireChange, type Action, type Values } from './action';

/** A throttle without queues applies to all of them. */
const mayManage = (queues = ['*']) => queues.every((queue) => mayChange('administer', queue));

const namesIn = (text = '') => text.split(/[\s,]+/).filter(Boolean);

const limitFields = ({ maxRunning, rate }: Throttle) => [
  { name: 'max-running', label: 'Concurrency limit', hint: 'Unlimited', initial: maxRunning?.toString() },
  { name: 'rate', label: 'Rate limit', hint: 'e.g. 100/s', initial: rate && throttleRate(rate) },
];

export function createThrottle(): Action {
  const global = may('administer');
  return {
    offered: maySomewhere('administer') && !session.value.data?.readOnly,
    verb: 'Create throttle',
    title: 'Create a throttle',
    text: 'Set a concurrency limit, a rate limit or both. Separate multiple queues or task types with commas.',
    fields: [
      { name: 'name', label: 'Name', required: true },
      { name: 'queue', label: 'Queues', hint: global ? 'All queues' : 'Queues you administer', required: !global },
      { name: 'type', label: 'Task types', hint: 'All types' },
      { name: 'group', label: 'Group', hint: 'All groups' },
      { name: 'key', label: 'FIFO key', hint: 'All keys' },
      { name: 'per', label: 'Count per', choices: ['all', 'queue', 'type', 'group', 'key'], initial: 'all' },
      ...limitFields({}),
      { name: 'burst', label: 'Burst', hint: 'Same as the rate' },
      { name: 'note', label: 'Note', hint: 'Optional' },
    ],
    line: ({ name, queue, type, ...options }) =>
      command('throttle create', [name || 'NAME'], { queue: namesIn(queue), type: namesIn(type), ...options }),
    async run({ values }) {
      const { name = '', group, key, per = 'all', note } = values;
      const rate = ifGiven(values.rate, parseRate);
      const burst = ifGiven(values.burst, parseCount);
      if (burst !== undefined && (!rate || burst === 0))
        throw new Error('Burst requires a rate limit and must be at least 1');
      const throttle = {
        name,
        note,
        queues: namesIn(values.queue),
        types: namesIn(values.type),
        groups: group ? [group] : [],
        keys: key ? [key] : [],
        per: `THROTTLE_PER_${per.toUpperCase()}` as ThrottlePer,
        maxRunning: ifGiven(values['max-running'], parseCount),
        rate: rate && { tasks: rate.tasks, period: toDuration(rate.period), burst },
      };
      const created = await call('ThrottleService/CreateThrottle', { throttle });
      return { text: `Created ${name}.`, leaveTo: href('throttles', created.throttle?.name) };
    },
  };
}

export function changeThrottle({ name = '', queues, maxRunning, rate }: Throttle): Action {
  const fields = limitFields({ maxRunning, rate });
  // A burst that was chosen stays; one that was the default follows the rate.
  const burst = rate?.burst !== rate?.tasks ? rate?.burst : undefined;
  const removed = (values: Values) => ({
    'no-max-running': maxRunning !== undefined && !values['max-running'],
    'no-rate': rate !== undefined && !values.rate,
  });
  return {
    offered: mayManage(queues),
    verb: 'Edit',
    title: `Edit throttle ${name}`,
    text: 'The new limits apply immediately, including to waiting tasks. Running tasks continue.',
    fields,
    line(values) {
      const changes = changed(fields, values);
      const kept = { burst: changes.rate && burst?.toString() };
      return command('throttle update', [name], { ...changes, ...kept, ...removed(values) });
    },
    async run({ values }) {
      const changes = requireChange(changed(fields, values));
      const newRate = ifGiven(changes.rate, parseRate);
      await call('ThrottleService/UpdateThrottle', {
        name,
        maxRunning: ifGiven(changes['max-running'], parseCount),
        rate: newRate && { tasks: newRate.tasks, period: toDuration(newRate.period), burst },
        noMaxRunning: removed(values)['no-max-running'],
        noRate: removed(values)['no-rate'],
      });
      return { text: `Updated ${name}.` };
    },
  };
}

export const deleteThrottle = ({ name = '', queues }: Throttle): Action => ({
  offered: mayManage(queues),
  verb: 'Delete',
  title: `Delete throttle ${name}`,
  text: 'The throttle is permanently deleted.',
  danger: true,
  concerns: () => 'No tasks will be deleted. Throttled tasks may all start immediately.',
  line: () => command('throttle delete', [name]),
  async run() {
    await call('ThrottleService/DeleteThrottle', { name });
    return { text: `Deleted ${name}.`, leaveTo: href('throttles') };
  },
});
