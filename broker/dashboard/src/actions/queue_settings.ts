import { call } from '../api/connect';
import { enumWords, num, seconds, stateOf, toDuration, toTaskState, type State } from '../api/values';
import type { Queue, QueueSettings } from '../gen/api';
import { may, mayChange, maySomewhere } from '../state/session';
import { command, keepingEmpty } from '../text/command';
import { exactSize, exactSpan } from '../text/format';
import { parseCount, parsePositiveCount, parseSize, parseSpan } from '../text/parse';
import { changed, requireChange, type Action, type Field, type Values } from './action';

interface Setting extends Field {
  /** For the update mask, below `settings`. */
  path: string;
  write: (text: string) => QueueSettings;
}

function eventSettings({ events = {} }: QueueSettings): Setting[] {
  const shown = (values: Values) => !!values['events-queue'];
  const all = 'completed,cancelled,dead';
  return [
    {
      ...{ name: 'events-queue', label: 'Event queue', path: 'events.queue' },
      initial: events.queue ?? '',
      required: false,
      write: (queue) => ({ events: { queue } }),
    },
    {
      ...{ name: 'events-states', label: 'Event states', path: 'events.states', shown },
      choices: [all, 'completed,dead', 'cancelled,dead', 'completed,cancelled', 'completed', 'cancelled', 'dead'],
      initial: events.states?.map(stateOf).join(',') ?? all,
      write: (text) => ({ events: { states: (text.split(',') as State[]).map(toTaskState) } }),
    },
    {
      ...{ name: 'events-result', label: 'Results in events', path: 'events.includeResult', shown },
      choices: ['no', 'yes'],
      initial: events.includeResult ? 'yes' : 'no',
      write: (text) => ({ events: { includeResult: text === 'yes' } }),
    },
  ];
}

function settingsOf(now: QueueSettings): Setting[] {
  const shown = (duration: string | undefined) => exactSpan(seconds(duration));
  const read = (text: string) => toDuration(parseSpan(text));
  const span = (
    name: string,
    label: string,
    path: 'runTimeout' | 'resultRetention' | 'deadRetention' | 'maxRetention' | 'lateThreshold',
  ): Setting => ({
    ...{ name, label, path },
    initial: shown(now[path]),
    write: (text) => ({ [path]: read(text) }),
  });
  const backoff = (name: string, label: string, field: 'initialBackoff' | 'maxBackoff'): Setting => ({
    ...{ name, label, path: `retryPolicy.${field}` },
    initial: shown(now.retryPolicy?.[field]),
    write: (text) => ({ retryPolicy: { [field]: read(text) } }),
  });
  return [
    {
      ...{ name: 'max-attempts', label: 'Max attempts', path: 'retryPolicy.maxAttempts' },
      initial: String(now.retryPolicy?.maxAttempts ?? ''),
      write: (text) => ({ retryPolicy: { maxAttempts: parsePositiveCount(text, 'Max attempts') } }),
    },
    {
      ...{ name: 'max-crashes', label: 'Max crashes', path: 'maxCrashes' },
      initial: String(now.maxCrashes ?? ''),
      write: (text) => ({ maxCrashes: parsePositiveCount(text, 'Max crashes') }),
    },
    {
      ...{ name: 'dead-letter-queue', label: 'Dead-letter queue', path: 'deadLetterQueue' },
      initial: now.deadLetterQueue ?? '',
      required: false,
      write: (text) => ({ deadLetterQueue: text }),
    },
    span('run-timeout', 'Run timeout', 'runTimeout'),
    backoff('initial-backoff', 'Initial backoff', 'initialBackoff'),
    backoff('max-backoff', 'Max backoff', 'maxBackoff'),
    span('result-retention', 'Result retention', 'resultRetention'),
    span('dead-retention', 'Dead retention', 'deadRetention'),
    span('max-retention', "Max retention (0: broker's limit)", 'maxRetention'),
    {
      ...{ name: 'max-stored-bytes', label: "Max stored bytes (0: broker's limit)", path: 'maxStoredBytes' },
      initial: exactSize(num(now.maxStoredBytes)),
      write: (text) => ({ maxStoredBytes: String(parseSize(text)) }),
    },
    ...(now.lateThreshold ? [span('late-threshold', 'Late threshold (0: off)', 'lateThreshold')] : []),
    {
      ...{ name: 'max-waiting', label: 'Max waiting (0: no limit)', path: 'maxWaiting' },
      initial: now.maxWaiting ?? '0',
      write: (text) => ({ maxWaiting: String(parseCount(text)) }),
    },
    {
      ...{ name: 'overflow-policy', label: 'Overflow policy', path: 'overflowPolicy' },
      choices: ['reject', 'drop-oldest'],
      initial: enumWords(now.overflowPolicy, 'OVERFLOW_POLICY').replace(' ', '-') || 'reject',
      write: (text) => ({
        overflowPolicy: text === 'reject' ? 'OVERFLOW_POLICY_REJECT' : 'OVERFLOW_POLICY_DROP_OLDEST',
      }),
    },
    {
      ...{ name: 'dead-key-policy', label: 'Dead key policy', path: 'deadKeyPolicy' },
      choices: ['release', 'block'],
      initial: enumWords(now.deadKeyPolicy, 'DEAD_KEY_POLICY') || 'release',
      write: (text) => ({ deadKeyPolicy: text === 'block' ? 'DEAD_KEY_POLICY_BLOCK' : 'DEAD_KEY_POLICY_RELEASE' }),
    },
    {
      ...{ name: 'keep-input', label: 'Keep input', path: 'keepInput' },
      choices: ['no', 'yes'],
      initial: now.keepInput ? 'yes' : 'no',
      write: (text) => ({ keepInput: text === 'yes' }),
    },
    ...eventSettings(now),
  ];
}

const workerSettings = ['retryPolicy', 'maxCrashes', 'runTimeout'];

/** Settings that send data to another queue need more permissions, except to turn them off. */
function maySet({ name, initial }: Setting, queue: string): boolean {
  if (name === 'dead-letter-queue') return !!initial || (may('read-payloads', queue) && maySomewhere('submit'));
  if (name === 'events-queue') return !!initial || maySomewhere('submit');
  return name !== 'events-result' || initial === 'yes' || may('read-payloads', queue);
}

/** `sqsOnly` omits the settings that SQS consumers ignore or set through the redrive policy. */
export function changeSettings({ name = '', settings: now = {} }: Queue, sqsOnly: boolean): Action {
  const fields = settingsOf(now)
    .filter(({ path }) => !sqsOnly || !workerSettings.some((setting) => path.startsWith(setting)))
    .filter((field) => maySet(field, name))
    .map((field) => ({ required: !!field.initial, ...field }));
  return {
    offered: mayChange('administer', name),
    verb: 'Edit',
    title: `Edit the settings of ${name}`,
    text: 'Changes apply to tasks that are enqueued, fail or finish from now on.',
    fields,
    refresh: async (signal) =>
      changeSettings((await call('AdminService/GetQueue', { name }, signal)).queue ?? {}, sqsOnly),
    line: (values) => command('queue update', [name], keepingEmpty(changed(fields, values))),
    async run({ values }) {
      const changes = requireChange(changed(fields, values));
      const touched = fields.filter((field) => field.name in changes);
      let settings: QueueSettings = {};
      for (const field of touched) {
        const part = field.write(changes[field.name] ?? '');
        if (part.events) part.events = { ...settings.events, ...part.events };
        if (part.retryPolicy) part.retryPolicy = { ...settings.retryPolicy, ...part.retryPolicy };
        settings = { ...settings, ...part };
      }
      if (changes['events-queue'] === '') delete settings.events;
      const updateMask = touched.map(({ path }) => `settings.${path}`).join(',');
      await call('AdminService/UpdateQueue', { queue: { name, settings }, updateMask });
      return { text: `Updated the settings of ${name}.` };
    },
  };
}
