// What an operator should look at, as far as the broker's status tells.
import { num, seconds, waitingOf } from '../api/values';
import type { Queue, QueuePause, QueueSettings, Worker } from '../gen/api';
import { count, duration, size, some } from '../text/format';

/** bad: work is not done until somebody acts. warn: worth a look. */
export type Level = 'bad' | 'warn';

export interface Trouble {
  level: Level;
  kind:
    | 'no worker'
    | 'no consumer'
    | 'dead-lettered'
    | 'full'
    | 'paused'
    | 'partially paused'
    | 'cooldown'
    | 'draining'
    | 'late'
    | 'failing'
    | 'crashing'
    | 'dead';
  text: string;
  pause?: QueuePause;
}

/** A queue is late once a task has been available this long; 0 means never. Older brokers omit the setting. */
export const lateSeconds = ({ lateThreshold = '60s' }: QueueSettings): number => seconds(lateThreshold);
/** Some retries are normal. A queue is failing from so many on, if they are more than it finishes in a minute. */
const failingTasks = 10;

export function partOf({ type, group, key }: QueuePause): string | undefined {
  return type ? `type ${type}` : group ? `group ${group}` : key ? `FIFO key ${key}` : undefined;
}

function pauseTrouble(pause: QueuePause): Trouble {
  const part = partOf(pause);
  if (pause.cooled) {
    return {
      level: 'warn',
      kind: 'cooldown',
      text: `A handler requested a cooldown for ${part ?? 'the queue'}`,
      pause,
    };
  }
  return part
    ? { level: 'warn', kind: 'partially paused', text: `The ${part} is paused`, pause }
    : { level: 'warn', kind: 'paused', text: 'The queue is paused', pause };
}

const sourcesNamed = 3;

function deadLetterTrouble({ stats, deadLetterSources: sources = [] }: Queue): Trouble {
  const names = sources.length > sourcesNamed ? some(sources.length, 'queue') : sources.join(' or ');
  const text = `${some(num(stats?.deadLettered), 'task')} dead-lettered${names && ` from ${names}`}`;
  return { level: 'warn', kind: 'dead-lettered', text };
}

function unhandledTroubles({ stats: { unhandledTypes = [] } = {}, sqs }: Queue): Trouble[] {
  if (sqs && unhandledTypes.length > 0) {
    return [{ level: 'bad', kind: 'no consumer', text: 'No SQS consumer has polled in the last minute' }];
  }
  return unhandledTypes.map((type) => ({
    level: 'bad',
    kind: 'no worker',
    text: `No connected worker handles ${type}`,
  }));
}

/** The worst comes first. */
export function troublesOf(queue: Queue): Trouble[] {
  const { stats = {}, settings = {}, pauses = [], paused, draining } = queue;
  const troubles = unhandledTroubles(queue);
  const overflow = settings.overflowPolicy === 'OVERFLOW_POLICY_DROP_OLDEST' ? 'replace the oldest' : 'are rejected';
  const full = (limit: string) =>
    troubles.push({ level: 'bad', kind: 'full', text: `The queue is full at ${limit}: new tasks ${overflow}` });
  const { maxWaiting, maxWaitingBytes } = settings;
  if (maxWaiting && waitingOf(stats) >= num(maxWaiting)) full(some(num(maxWaiting), 'waiting task'));
  else if (maxWaitingBytes && num(stats.waitingBytes) >= num(maxWaitingBytes)) full(size(maxWaitingBytes));
  if (settings.maxStoredBytes && num(stats.storedBytes) >= num(settings.maxStoredBytes)) {
    const text = `The queue has reached its storage limit of ${size(settings.maxStoredBytes)}: new tasks are rejected`;
    troubles.push({ level: 'bad', kind: 'full', text });
  }
  if (stats.deadLettered) troubles.push(deadLetterTrouble(queue));
  if (paused && pauses.every((pause) => pause.cooled ?? partOf(pause))) troubles.push(pauseTrouble({}));
  troubles.push(...pauses.map(pauseTrouble));
  if (draining) troubles.push({ level: 'warn', kind: 'draining', text: 'The queue is draining and rejects new tasks' });
  if (!stats.deadLettersUnhandled && lateSeconds(settings) > 0 && seconds(stats.oldestAge) >= lateSeconds(settings)) {
    const text = `${some(num(stats.available), 'task')} available; the oldest has waited ${duration(stats.oldestAge)}`;
    troubles.push({ level: 'warn', kind: 'late', text });
  }
  if (num(stats.retryable) >= Math.max(failingTasks, 60 * (stats.finishRate ?? 0))) {
    troubles.push({
      level: 'warn',
      kind: 'failing',
      text: `${count(stats.retryable)} tasks are waiting to be retried`,
    });
  }
  if (stats.suspects) {
    const text = `${some(num(stats.suspects), 'task')} suspected of crashing workers`;
    troubles.push({ level: 'warn', kind: 'crashing', text });
  }
  if (stats.dead) troubles.push({ level: 'warn', kind: 'dead', text: some(num(stats.dead), 'dead task') });
  return troubles;
}

export function workerTrouble({ connected, stuckTaskIds = [], silence }: Worker): string | undefined {
  if (!connected) return `Disconnected; last seen ${duration(silence)} ago`;
  if (stuckTaskIds.length > 0) return `${some(stuckTaskIds.length, 'slot')} held by handlers that ignore their timeout`;
  return undefined;
}
