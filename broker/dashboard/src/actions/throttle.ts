import { call } from '../api/connect';
import { toDuration } from '../api/values';
import type { Throttle, ThrottlePer } from '../gen/api';
import { href } from '../state/route';
import { may, mayChange, maySomewhere, session } from '../state/session';
import { command, keepingEmpty } from '../text/command';
import { throttleRate } from '../text/format';
import { ifGiven, parseCount, parseRate } from '../text/parse';
import { changed, requireChange, type Action, type Values } from './action';
import { breakerFields, breakerOptions, parseBreaker } from './circuit_breaker';

/** A throttle without queues applies to all of them. */
const mayManage = (queues = ['*']) => queues.every((queue) => mayChange('administer', queue));

const namesIn = (text = '') => text.split(/[\s,]+/).filter(Boolean);

const limitFields = ({ maxRunning, rate, unit }: Throttle) => [
  { name: 'max-running', label: 'Concurrency limit', hint: 'Unlimited', initial: maxRunning?.toString() },
  { name: 'rate', label: 'Rate limit', hint: 'e.g. 100/s', initial: rate && throttleRate(rate) },
  { name: 'unit', label: 'Unit', hint: 'Tasks, or a named cost such as tokens', initial: unit },
];

export function createThrottle(): Action {
  const global = may('administer');
  return {
    offered: maySomewhere('administer') && !session.value.data?.readOnly,
    verb: 'Create throttle',
    title: 'Create a throttle',
    text: 'Set at least one of concurrency limit, rate limit and circuit breaker. Separate multiple queues or task types with commas.',
    fields: [
      { name: 'name', label: 'Name', required: true },
      { name: 'queue', label: 'Queues', hint: global ? 'All queues' : 'Queues you administer', required: !global },
      { name: 'type', label: 'Task types', hint: 'All types' },
      { name: 'group', label: 'Group', hint: 'All groups' },
      { name: 'key', label: 'FIFO key', hint: 'All keys' },
      { name: 'per', label: 'Count per', choices: ['all', 'queue', 'type', 'group', 'key'], initial: 'all' },
      ...limitFields({}),
      { name: 'burst', label: 'Burst', hint: 'None' },
      { name: 'note', label: 'Note', hint: 'Optional' },
      ...breakerFields(),
    ],
    line({ name, queue, type, ...values }) {
      const options = { queue: namesIn(queue), type: namesIn(type), ...values, ...breakerOptions(values) };
      return command('throttle create', [name || 'NAME'], options);
    },
    async run({ values }) {
      const { name = '', group, key, per = 'all', unit, note } = values;
      const rate = ifGiven(values.rate, parseRate);
      const burst = ifGiven(values.burst, parseCount);
      if (burst !== undefined && (!rate || burst === 0))
        throw new Error('Burst requires a rate limit and must be at least 1');
      const throttle = {
        name,
        note,
        unit,
        queues: namesIn(values.queue),
        types: namesIn(values.type),
        groups: group ? [group] : [],
        keys: key ? [key] : [],
        per: `THROTTLE_PER_${per.toUpperCase()}` as ThrottlePer,
        maxRunning: ifGiven(values['max-running'], parseCount),
        rate: rate && { tasks: rate.tasks, period: toDuration(rate.period), burst },
        circuitBreaker: parseBreaker(values),
      };
      const created = await call('ThrottleService/CreateThrottle', { throttle });
      return { text: `Created ${name}.`, leaveTo: href('throttles', created.throttle?.name) };
    },
  };
}

export function changeThrottle({ name = '', queues, maxRunning, rate, unit, circuitBreaker }: Throttle): Action {
  const breaker = breakerFields(circuitBreaker);
  const fields = [...limitFields({ maxRunning, rate, unit }), ...breaker];
  // The circuit breaker is replaced as a whole, and only if it was edited.
  const breakerValues = (values: Values): Values => (Object.keys(changed(breaker, values)).length > 0 ? values : {});
  const burst = rate?.burst;
  const removed = (values: Values) => ({
    'no-max-running': maxRunning !== undefined && !values['max-running'],
    'no-rate': rate !== undefined && !values.rate,
    'no-circuit-breaker': circuitBreaker !== undefined && values['circuit-breaker'] === 'off',
  });
  return {
    offered: mayManage(queues),
    verb: 'Edit',
    title: `Edit throttle ${name}`,
    text: 'The new limits apply immediately, including to waiting tasks. Running tasks continue.',
    fields,
    line(values) {
      const changes = changed(fields, values);
      const kept = { burst: changes.rate && burst?.toString(), ...keepingEmpty({ unit: changes.unit }) };
      const options = { ...changes, ...kept, ...breakerOptions(breakerValues(values)), ...removed(values) };
      return command('throttle update', [name], options);
    },
    async run({ values }) {
      const changes = requireChange(changed(fields, values));
      const newRate = ifGiven(changes.rate, parseRate);
      await call('ThrottleService/UpdateThrottle', {
        name,
        maxRunning: ifGiven(changes['max-running'], parseCount),
        rate: newRate && { tasks: newRate.tasks, period: toDuration(newRate.period), burst },
        unit: changes.unit,
        noMaxRunning: removed(values)['no-max-running'],
        noRate: removed(values)['no-rate'],
        circuitBreaker: parseBreaker(breakerValues(values)),
        noCircuitBreaker: removed(values)['no-circuit-breaker'],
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
