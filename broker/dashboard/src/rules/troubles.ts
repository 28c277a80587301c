// What an operator should look at, as far as the broker's status tells.
import { num, seconds, waitingOf } from '../api/values';
import type { Queue, QueuePause, Worker } from '../gen/api';
import { count, duration, size, some } from '../text/format';

/** bad: work is not done until somebody acts. warn: worth a look. */
export type Level = 'bad' | 'warn';

export interface Trouble {
  level: Level;
  kind:
    | 'no worker'
    | 'full'
    | 'paused'
    | 'partly paused'
    | 'cooling'
    | 'draining'
    | 'late'
    | 'failing'
    | 'crashing'
    | 'dead';
  text: string;
  pause?: QueuePause;
}

/** A queue is late when a task has been available for so long. */
const lateSeconds = 60;
/** Some retries are normal. A queue is failing from so many on, if they are more than it finishes in a minute. */
const failingTasks = 10;

export function partOf({ type, group, key }: QueuePause): string | undefined {
  return type ? `type ${type}` : group ? `group ${group}` : key ? `FIFO key ${key}` : undefined;
}

function pauseTrouble(pause: QueuePause): Trouble {
  const part = partOf(pause);
  if (pause.cooled) {
    return { level: 'warn', kind: 'cooling', text: `A handler asked to leave ${part ?? 'the queue'} alone`, pause };
  }
  return part
    ? { level: 'warn', kind: 'partly paused', text: `Its ${part} is paused`, pause }
    : { level: 'warn', kind: 'paused', text: 'It is paused, and hands out no tasks', pause };
}

/** The worst comes first. */
export function troublesOf({ stats = {}, settings = {}, pauses = [], paused, draining }: Queue): Trouble[] {
  const troubles: Trouble[] = [];
  for (const type of stats.unhandledTypes ?? []) {
    troubles.push({ level: 'bad', kind: 'no worker', text: `No connected worker handles ${type}` });
  }
  const overflow = settings.overflowPolicy === 'OVERFLOW_POLICY_DROP_OLDEST' ? 'drop the oldest' : 'are refused';
  const full = (limit: string) =>
    troubles.push({ level: 'bad', kind: 'full', text: `It is full at ${limit}: new tasks ${overflow}` });
  const { maxWaiting, maxWaitingBytes } = settings;
  if (maxWaiting && waitingOf(stats) >= num(maxWaiting)) full(some(num(maxWaiting), 'waiting task'));
  else if (maxWaitingBytes && num(stats.waitingBytes) >= num(maxWaitingBytes)) full(size(maxWaitingBytes));
  if (paused && pauses.every((pause) => pause.cooled ?? partOf(pause))) troubles.push(pauseTrouble({}));
  troubles.push(...pauses.map(pauseTrouble));
  if (draining) troubles.push({ level: 'warn', kind: 'draining', text: 'It is draining, and takes no new tasks' });
  if (seconds(stats.oldestAge) >= lateSeconds) {
    const text = `${count(stats.available)} available, and the oldest has waited for ${duration(stats.oldestAge)}`;
    troubles.push({ level: 'warn', kind: 'late', text });
  }
  if (num(stats.retryable) >= Math.max(failingTasks, 60 * (stats.finishRate ?? 0))) {
    troubles.push({ level: 'warn', kind: 'failing', text: `${count(stats.retryable)} tasks wait for another attempt` });
  }
  if (stats.suspects) {
    const text = `${some(num(stats.suspects), 'task')} suspected of crashing workers`;
    troubles.push({ level: 'warn', kind: 'crashing', text });
  }
  if (stats.dead) troubles.push({ level: 'warn', kind: 'dead', text: some(num(stats.dead), 'dead task') });
  return troubles;
}

export function workerTrouble({ connected, stuckTaskIds = [], silence }: Worker): string | undefined {
  if (!connected) return `It lost its connection, and was last heard ${duration(silence)} ago`;
  if (stuckTaskIds.length > 0) return `${some(stuckTaskIds.length, 'slot')} held by handlers that ignore their timeout`;
  return undefined;
}
