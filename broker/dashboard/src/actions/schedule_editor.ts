// The dialogs that create and edit a schedule.
import { call } from '../api/connect';
import { seconds, toDuration } from '../api/values';
import type { CatchUp, Overlap, Schedule, ScheduleTimes } from '../gen/api';
import { usesUtc } from '../state/preferences';
import { href } from '../state/route';
import { may, mayChange, maySomewhere, session } from '../state/session';
import { command, keepingEmpty } from '../text/command';
import { exactSpan, moment, zoneOf } from '../text/format';
import { ifGiven, parseDate, parseSpan } from '../text/parse';
import { inScheduleZone } from '../text/schedule_zone';
import { withZone } from '../text/zone';
import { changed, requireChange, type Action, type Field, type Values } from './action';
import { newPayload, payloadEditor, specChanges } from './payload';

const overlaps: Record<string, Overlap> = {
  allow: 'OVERLAP_ALLOW',
  skip: 'OVERLAP_SKIP',
  cancel: 'OVERLAP_CANCEL_PREVIOUS',
};
const catchUps: Record<string, CatchUp> = { one: 'CATCH_UP_ONE', none: 'CATCH_UP_NONE', all: 'CATCH_UP_ALL' };

const usesCron = ({ repeat }: Values) => repeat === 'cron';

const timeFields = ({ cron, interval, timeZone = 'UTC', startTime, endTime }: ScheduleTimes): Field[] => [
  { name: 'repeat', label: 'Repeat by', choices: ['cron', 'interval'], initial: interval ? 'interval' : 'cron' },
  {
    name: 'cron',
    path: 'times.cron',
    label: 'Cron expression',
    hint: 'e.g. 30 2 * * *',
    initial: cron,
    required: true,
    shown: usesCron,
  },
  { name: 'zone', path: 'times.time_zone', label: 'Time zone', initial: timeZone, required: true, shown: usesCron },
  {
    name: 'every',
    path: 'times.interval',
    label: 'Every',
    hint: 'e.g. 15m',
    initial: interval && exactSpan(seconds(interval)),
    required: true,
    shown: (values) => !usesCron(values),
  },
  {
    name: 'start',
    path: 'times.start_time',
    label: 'Start time',
    hint: 'Now',
    initial: startTime,
    date: true,
  },
  { name: 'end', path: 'times.end_time', label: 'End time', hint: 'Never', initial: endTime, date: true },
];

function policyFields({ overlap, catchUp, note }: Schedule): Field[] {
  const choice = (options: Record<string, string>, value: string | undefined) => {
    const choices = Object.keys(options);
    return { choices, initial: choices.find((name) => options[name] === value) ?? choices[0] };
  };
  return [
    { name: 'overlap', label: 'Overlapping runs', ...choice(overlaps, overlap) },
    { name: 'catch-up', label: 'Catch up on missed runs', ...choice(catchUps, catchUp) },
    { name: 'note', label: 'Note', hint: 'Optional', initial: note },
  ];
}

const taskFields = ({ task: { queue, type, workflow, priority = 5 } = {} }: Schedule): Field[] => [
  { name: 'queue', label: 'Queue', initial: queue, required: true },
  ...(workflow ? [] : [{ name: 'type', label: 'Task type', initial: type, required: true }]),
  { name: 'priority', label: 'Priority (9 is highest)', initial: String(priority), required: true },
];

const timesOf = (values: Values): ScheduleTimes => ({
  ...(usesCron(values)
    ? { cron: values.cron, timeZone: values.zone }
    : { interval: toDuration(parseSpan(values.every ?? '')) }),
  startTime: ifGiven(values.start, (text) => parseDate(text, usesUtc())),
  endTime: ifGiven(values.end, (text) => parseDate(text, usesUtc())),
});

/** Only the fields of the timing that the user has changed. An undefined value resets its field. */
function timeChanges(changes: Values, values: Values): ScheduleTimes {
  const names: Record<string, string> = {
    cron: 'cron',
    timeZone: 'zone',
    interval: 'every',
    startTime: 'start',
    endTime: 'end',
  };
  return Object.fromEntries(Object.entries(timesOf(values)).filter(([field]) => (names[field] ?? '') in changes));
}

const policiesOf = (values: Values) => ({
  overlap: overlaps[values.overlap ?? ''],
  catchUp: catchUps[values['catch-up'] ?? ''],
  note: values.note,
});

const timeOptions = ({ start, end }: Values) => ({
  repeat: undefined,
  start: withZone(start, usesUtc()),
  end: withZone(end, usesUtc()),
});

async function preview(values: Values, signal: AbortSignal): Promise<string> {
  if (!(usesCron(values) ? values.cron : values.every))
    return 'Enter a cron expression or an interval to preview runs.';
  const { tickTimes = [] } = await call(
    'ScheduleService/PreviewSchedule',
    { times: timesOf(values), count: 3 },
    signal,
  );
  const runs = tickTimes.map(Date.parse).map((time) => {
    const own = usesCron(values) && inScheduleZone(time, values.zone, usesUtc());
    return `${moment(time, usesUtc())} ${zoneOf(time, usesUtc())}${own ? ` (${own})` : ''}`;
  });
  return `Runs with this timing: ${runs.join(', ')}`;
}

export function createSchedule(): Action {
  const timeZone = usesUtc() ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone;
  const fields = [
    { name: 'name', label: 'Name', required: true },
    ...timeFields({ timeZone }),
    ...policyFields({}),
    ...taskFields({}),
    ...payloadEditor(newPayload, true).fields,
  ];
  return {
    offered: maySomewhere('administer') && !session.value.data?.readOnly,
    verb: 'Create schedule',
    title: 'Create a schedule',
    text: 'A schedule enqueues a task on a cron expression or at a fixed interval.',
    fields,
    preview,
    line: ({ name, queue, type, payload, ...values }) =>
      command('schedule create', [name || 'NAME', queue || 'QUEUE', type || 'TYPE', payload], {
        ...changed(fields, values),
        ...timeOptions(values),
        zone: usesCron(values) && values.zone,
        'content-type': values['content-type'],
      }),
    async run({ values }) {
      const { name = '' } = values;
      const schedule = { name, times: timesOf(values), task: specChanges(values, values), ...policiesOf(values) };
      const created = await call('ScheduleService/CreateSchedule', { schedule });
      return { text: `Created ${name}.`, leaveTo: href('schedules', created.schedule?.name) };
    },
  };
}

export function editSchedule(schedule: Schedule): Action {
  const { name = '', times = {}, task = {} } = schedule;
  const readable = may('read-payloads', task.queue);
  const restriction = 'Editing the task requires the read-payloads permission.';
  const graphNote = task.workflow ? 'To replace the steps, add --workflow FILE to the command below. ' : '';
  const editor = payloadEditor(task, readable);
  const fields = [
    ...timeFields(times),
    ...policyFields(schedule),
    ...(readable ? taskFields(schedule) : []),
    ...editor.fields,
  ];
  return {
    offered: !schedule.declaredBy && mayChange('administer', task.queue),
    verb: 'Edit',
    title: `Edit schedule ${name}`,
    text: `Changes apply to future runs. ${graphNote}${readable ? editor.note : restriction}`,
    fields,
    refresh: async (signal) =>
      editSchedule((await call('ScheduleService/GetSchedule', { name }, signal)).schedule ?? {}),
    preview,
    line(values) {
      const changes = changed(fields, values);
      return command('schedule update', [name], {
        ...keepingEmpty(changes),
        ...timeOptions(changes),
        'no-start': changes.start === '',
        'no-end': changes.end === '',
      });
    },
    async run({ values }) {
      const changes = requireChange(changed(fields, values));
      const edits = specChanges(changes, values);
      const timing = timeChanges(changes, values);
      const paths = [
        ...Object.keys(timing).map((field) => `times.${field}`),
        ...Object.keys(edits).map((field) => `task.${field}`),
      ];
      await call('ScheduleService/UpdateSchedule', {
        name,
        times: Object.keys(timing).length > 0 ? timing : undefined,
        task: Object.keys(edits).length > 0 ? edits : undefined,
        updateMask: paths.join(','),
        ...policiesOf(changes),
      });
      return { text: `Updated ${name}.` };
    },
  };
}
