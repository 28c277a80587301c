// Warns when a declaration resets a stored setting that it omits, such as one that an operator has made.
import type { NewSchedule, Schedule, Throttle, ThrottleChange } from './admin_types';
import { splitCost } from './costs/check';
import * as shapes from './shapes';
import type { AnyCost } from './task_types';
import { hasCode } from './upsert';
import { warn } from './warnings';
import type { Logger } from './worker/logger';

const defaults: Record<string, unknown> = { catchUp: 'one', overlap: 'allow', timeZone: 'UTC', per: 'all' };

/** A token may be allowed to change a resource without reading it. */
export async function ifReadable<Resource>(read: Promise<Resource>): Promise<Resource | undefined> {
  try {
    return await read;
  } catch (error) {
    if (hasCode(error, 'PERMISSION_DENIED')) return undefined;
    throw error;
  }
}

export function checkScheduleResets(
  before: Schedule,
  after: Schedule,
  given: NewSchedule<AnyCost>,
  logger?: Logger,
): void {
  const task = { retryPolicy: given.task.maxAttempts, ...given.task, ...splitCost(given.task) };
  const names = [
    ...resets(before, after, { startWithin: task.startWithin, ...given }, '', shapes.scheduleChange),
    ...resets(before.times, after.times, given.times, 'times.', { timeZone: true, startTime: true, endTime: true }),
    ...resets(before.task, after.task, { ...task, contentType: '' }, 'task.', shapes.taskOptions),
  ];
  report('schedule', after.name, names, logger);
}

export function checkThrottleResets(before: Throttle, after: Throttle, given: ThrottleChange): void {
  report('throttle', after.name, resets(before, after, given, '', shapes.throttle));
}

function resets(
  before: object | undefined,
  after: object | undefined,
  given: object | undefined,
  prefix: string,
  known: object,
): string[] {
  const read = (object: object | undefined, name: string): unknown => Reflect.get(object ?? {}, name);
  const changed = (name: string): boolean => JSON.stringify(read(before, name)) !== JSON.stringify(read(after, name));
  return Object.keys(known)
    .filter((name) => read(given, name) === undefined && read(before, name) !== defaults[name] && changed(name))
    .map((name) => prefix + name);
}

function report(kind: string, name: string, settings: string[], logger?: Logger): void {
  if (settings.length === 0) return;
  warn(
    'upsert-resets-setting',
    name,
    `the declaration of the ${kind} ${name} has reset ${settings.join(', ')}, which it omits; pass the value to keep, or the default to confirm the reset`,
    logger,
  );
}
