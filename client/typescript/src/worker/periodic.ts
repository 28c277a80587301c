// Periodic tasks: schedules that are declared beside a handler, and upserted when its worker starts.
import type { NewSchedule } from '../admin_types';
import type { Client } from '../client';
import { invalidField, PenstockError } from '../errors';
import { encodeSchedule } from '../gen/messages';
import { checkOptions } from '../options';
import type { Codecs } from '../payload';
import { checkName, specOf, typed } from '../task_spec';
import type { TaskOptions } from '../task_types';
import { setTimeout } from '../timers';
import { Writer } from '../wire';
import type { Periodic } from './handlers';
import type { Logger } from './logger';

const retryDelay = 1000;
const transient = new Set(['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'RESOURCE_EXHAUSTED', 'ABORTED', 'UNAUTHENTICATED']);

/** Returns the schedule and its name. Only the broker can check a cron expression and a time zone. */
export function toSchedule(
  periodic: Periodic,
  target: { queue: string | undefined; type: string; options?: TaskOptions },
  codecs: Codecs | undefined,
): [string, NewSchedule] {
  checkOptions(
    periodic,
    ['cron', 'interval', 'timeZone', 'payload', 'name', 'queue', 'overlap', 'catchUp'],
    'periodic',
  );
  const { cron, interval, timeZone, payload, queue = target.queue, overlap, catchUp } = periodic;
  if ((cron === undefined) === (interval === undefined))
    throw invalidField('periodic', 'needs either cron or interval');
  if (queue === undefined) throw invalidField('periodic.queue', 'is required unless the worker has exactly one queue');
  checkName(queue, 'periodic.queue');
  const name = periodic.name ?? `${queue}/${target.type}`;
  checkName(name, 'periodic.name');
  // The ticks decide when the task runs, not the definition's delay.
  const task = { ...target.options, delay: undefined, runTime: undefined, queue, type: target.type, payload };
  const schedule = { times: { cron, interval, timeZone }, task, overlap, catchUp };
  const marked = { ...task, [typed]: target.options !== undefined };
  encodeSchedule(new Writer(), { ...schedule, task: specOf(marked, codecs) });
  return [name, schedule];
}

/** Retries until the broker responds or `signal` is aborted. Rejects if the broker finds the schedule invalid. */
export async function upsertSchedule(
  client: Client,
  name: string,
  schedule: NewSchedule,
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  const fields = { schedule: name };
  // A declaration resets what it omits. It has no note, so a stored one is an operator's.
  const { task, startWithin = task.startWithin ?? 0, catchUp = 'one', overlap = 'allow' } = schedule;
  for (let tries = 0; !signal.aborted; tries++) {
    try {
      await client.schedules.upsert(
        name,
        { ...schedule, startWithin, catchUp, overlap, reset: ['times', 'task'] },
        { signal },
      );
      return logger.info(fields, `the periodic task ${name} is scheduled`);
    } catch (error) {
      if (signal.aborted) return;
      const { code, message, field } = error as PenstockError;
      const problem = `cannot schedule the periodic task ${name}: ${message}`;
      if (code === 'PERMISSION_DENIED') {
        return logger.error(
          fields,
          `${problem}; grant the permission to the worker's token and restart it, or create the schedule with another token`,
        );
      }
      if (!transient.has(code)) throw new PenstockError(code, problem, { field });
      if (tries === 0) logger.warn(fields, `${problem}; retrying`);
    }
    await new Promise<void>((resolve) => setTimeout(resolve, retryDelay).unref());
  }
}
