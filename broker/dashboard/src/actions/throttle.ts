import { call } from '../api/connect';
import { toDuration } from '../api/values';
import type { Throttle, ThrottlePer, ThrottleRate } from '../gen/api';
import { href } from '../state/route';
import { may, mayChange, maySomewhere, session } from '../state/session';
import { command, keepingEmpty } from '../text/command';
import { throttleRate } from '../text/format';
import { ifGiven, parseCount, parsePositiveCount, parseRate } from '../text/parse';
import { changed, requireChange, type Action, type Field, type Values } from './action';
import { breakerFields, breakerOptions, editBreaker, parseBreaker } from './circuit_breaker';

/** A throttle without queues applies to all of them. */
const mayManage = (queues = ['*']) => queues.every((queue) => mayChange('administer', queue));

const namesIn = (text = '') => text.split(/[\s,]+/).filter(Boolean);

// Groups and FIFO keys may contain spaces.
const textsIn = (text = '') => text.split(/\s*,\s*/).filter(Boolean);

const limitFields = ({ maxRunning, rate, unit }: Throttle): Field[] => [
  { name: 'max-running', label: 'Concurrency limit', hint: 'Unlimited', initial: maxRunning?.toString() },
  { name: 'rate', label: 'Rate limit', path: 'rate.tasks', hint: 'e.g. 100/s', initial: rate && throttleRate(rate) },
  { name: 'burst', label: 'Burst', hint: 'None', initial: rate?.burst?.toString() },
  { name: 'unit', label: 'Unit', hint: 'Tasks, or a named cost such as tokens', initial: unit },
];

function rateOf(values: Values): ThrottleRate | undefined {
  const rate = ifGiven(values.rate, parseRate);
  const burst = ifGiven(values.burst, (text) => parsePositiveCount(text, 'Burst'));
  return (rate ?? burst) ? { tasks: rate?.tasks, period: rate && toDuration(rate.period), burst } : undefined;
}

export function createThrottle(): Action {
  const global = may('administer');
  return {
    offered: maySomewhere('administer') && !session.value.data?.readOnly,
    verb: 'Create throttle',
    title: 'Create a throttle',
    text: 'Set at least one of concurrency limit, rate limit and circuit breaker. Separate multiple queues, task types, groups or FIFO keys with commas.',
    fields: [
      { name: 'name', label: 'Name', required: true },
      { name: 'queue', label: 'Queues', hint: global ? 'All queues' : 'Queues you administer', required: !global },
      { name: 'type', label: 'Task types', path: 'types', hint: 'All types' },
      { name: 'group', label: 'Groups', hint: 'All groups' },
      { name: 'key', label: 'FIFO keys', path: 'keys', hint: 'All keys' },
      { name: 'per', label: 'Count per', choices: ['all', 'queue', 'type', 'group', 'key'], initial: 'all' },
      ...limitFields({}),
      { name: 'note', label: 'Note', hint: 'Optional' },
      ...breakerFields(),
    ],
    line({ name, queue, type, group, key, ...values }) {
      const options = {
        queue: namesIn(queue),
        type: namesIn(type),
        group: textsIn(group),
        key: textsIn(key),
        ...values,
        ...breakerOptions(values),
      };
      return command('throttle create', [name || 'NAME'], options);
    },
    async run({ values }) {
      const { name = '', group, key, per = 'all', unit, note } = values;
      if (values.burst && !values.rate) throw new Error('Burst requires a rate limit');
      const throttle = {
        name,
        note,
        unit,
        queues: namesIn(values.queue),
        types: namesIn(values.type),
        groups: textsIn(group),
        keys: textsIn(key),
        per: `THROTTLE_PER_${per.toUpperCase()}` as ThrottlePer,
        maxRunning: ifGiven(values['max-running'], parseCount),
        rate: rateOf(values),
        circuitBreaker: parseBreaker(values),
      };
      const created = await call('ThrottleService/CreateThrottle', { throttle });
      return { text: `Created ${name}.`, leaveTo: href('throttles', created.throttle?.name) };
    },
  };
}

export function changeThrottle(throttle: Throttle): Action {
  const { name = '', queues, circuitBreaker } = throttle;
  const limits = limitFields(throttle);
  const fields = [...limits, ...breakerFields(circuitBreaker)];
  const changedLimits = (values: Values): Values => {
    const changes = changed(limits, values);
    // The burst is removed with its rate limit.
    return changes.rate === '' ? { ...changes, burst: undefined } : changes;
  };
  return {
    offered: mayManage(queues),
    verb: 'Edit',
    title: `Edit throttle ${name}`,
    text: 'The new limits apply immediately, including to waiting tasks. Running tasks continue.',
    fields,
    refresh: async (signal) =>
      changeThrottle((await call('ThrottleService/GetThrottle', { name }, signal)).throttle ?? {}),
    line(values) {
      const changes = changedLimits(values);
      return command('throttle update', [name], {
        ...changes,
        ...keepingEmpty({ unit: changes.unit }),
        'no-max-running': changes['max-running'] === '',
        'no-rate': changes.rate === '',
        'no-burst': changes.burst === '',
        ...editBreaker(circuitBreaker, values).options,
      });
    },
    async run({ values }) {
      requireChange(changed(fields, values));
      const changes = changedLimits(values);
      const breaker = editBreaker(circuitBreaker, values);
      const paths = [
        ...(changes.rate ? ['rate.tasks', 'rate.period'] : []),
        ...(changes.burst === undefined ? [] : ['rate.burst']),
        ...breaker.paths,
      ];
      await call('ThrottleService/UpdateThrottle', {
        name,
        maxRunning: ifGiven(changes['max-running'], parseCount),
        noMaxRunning: changes['max-running'] === '',
        rate: rateOf(changes),
        noRate: changes.rate === '',
        unit: changes.unit,
        ...breaker.request(),
        updateMask: paths.join(','),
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
