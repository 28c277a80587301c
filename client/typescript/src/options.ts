// Rejects unknown options. An ignored option would select a default instead, such as "all tasks of the queue".
import { types } from 'node:util';
import { invalidField, shown } from './errors';

export interface AnyShape {
  readonly [name: string]: true | AnyShape;
}

/** Every option of a type. `true` accepts any value; a nested shape is checked in turn. */
export type Shape<Options> = { readonly [Name in keyof Options]-?: true | AnyShape };

/** Our names for options of BullMQ, Celery and others, by normalized name. The first one that a call has is suggested. */
const translations = new Map<string, string[]>(
  Object.entries({
    args: ['payload'],
    attempts: ['maxAttempts', 'retryPolicy.maxAttempts'],
    backoff: ['retryPolicy'],
    concurrency: ['maxRunning'],
    connection: ['endpoint'],
    countdown: ['delay'],
    cron: ['times.cron'],
    data: ['payload'],
    debounce: ['uniqueKey'],
    deduplication: ['uniqueKey'],
    delay: ['initialBackoff'],
    duration: ['period', 'rate.period'],
    enddate: ['endTime', 'times.endTime'],
    eta: ['runTime'],
    every: ['interval', 'times.interval'],
    expires: ['expireTime'],
    host: ['endpoint'],
    id: ['uniqueKey', 'key'],
    interval: ['times.interval'],
    jobid: ['uniqueKey'],
    kwargs: ['payload'],
    limit: ['pageSize'],
    lockduration: ['lease'],
    max: ['tasks', 'rate.tasks'],
    maxattempts: ['retryPolicy.maxAttempts'],
    maxretries: ['maxAttempts', 'retryPolicy.maxAttempts'],
    name: ['type'],
    pattern: ['cron', 'times.cron'],
    port: ['endpoint'],
    removeoncomplete: ['resultRetention'],
    removeonfail: ['deadRetention'],
    retries: ['maxAttempts', 'retryPolicy.maxAttempts'],
    startdate: ['startTime', 'times.startTime'],
    status: ['states'],
    taskid: ['uniqueKey'],
    timelimit: ['runTimeout'],
    timeout: ['runTimeout', 'task.runTimeout'],
    timezone: ['times.timeZone'],
    ttl: ['window', 'startWithin'],
    type: ['backoff', 'filter.type'],
    tz: ['timeZone', 'times.timeZone'],
    url: ['endpoint'],
  }),
);

/** Options whose counterpart is another call. */
const alternatives = new Map([
  ['defaultjoboptions', 'put default options into defineTask()'],
  ['limiter', 'use client.throttles.upsert()'],
  ['options', 'for a task definition, pass definition.with(payload)'],
  ['opts', 'put the options beside queue, type and payload'],
  ['removeonfail', "use the queue setting 'deadRetention'"],
  ['repeat', 'use client.schedules.upsert()'],
  ['timeout', "to limit an attempt, set 'runTimeout' on the task, or on each step of a graph"],
]);

/** Throws unless `options` is an object with known names only. `path` names the object in errors. */
export function checkOptions<Options>(
  options: Options,
  known: readonly (keyof Options & string)[] | AnyShape,
  path = '',
): void {
  const shape = (Array.isArray(known) ? Object.fromEntries(known.map((name) => [name, true])) : known) as AnyShape;
  if (!isRecord(options)) {
    const names = Object.keys(shape).join(', ');
    throw invalidField(path || 'options', `must be an object with any of ${names}, got ${shown(options)}`);
  }
  const prefix = path && `${path}.`;
  for (const name of Object.keys(options)) {
    if (!Object.hasOwn(shape, name)) throw invalidField(prefix + name, `unknown option; ${advice(name, shape)}`);
    const nested = shape[name]!;
    const value = options[name];
    if (nested !== true && value !== undefined && value !== null) checkOptions(value, nested, prefix + name);
  }
}

/** Whether a value keeps its content in properties, unlike an array, a Map or a Promise. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  const tag = Object.prototype.toString.call(value);
  return tag === '[object Object]' || tag === '[object Module]';
}

/** Rejects conditions that are present but empty, because the broker would read them as "match everything". */
export function checkConditions(conditions: object, prefix = ''): void {
  for (const [name, value] of Object.entries(conditions) as [string, unknown][]) {
    const empty =
      typeof value === 'string'
        ? (name === 'where' ? value.trim() : value) === ''
        : value === false || (Array.isArray(value) ? value.length === 0 : types.isDate(value) && value.getTime() === 0);
    if (!empty && value !== undefined && value !== null) continue;
    const problem = `is ${empty ? 'empty' : shown(value)}; give it a value, or omit it to match all tasks of the queue`;
    throw invalidField(prefix + name, problem);
  }
}

const normalized = (name: string): string => name.toLowerCase().replace(/[-_]/g, '');

function advice(name: string, shape: AnyShape): string {
  const given = normalized(name);
  const names = Object.keys(shape);
  const translated = translations.get(given)?.find((ours) => names.includes(ours.split('.')[0]!));
  const suggestion = translated ?? nearest(given, names);
  if (suggestion !== undefined) return `did you mean '${suggestion}'?`;
  return alternatives.get(given) ?? `the options are ${names.join(', ')}`;
}

function nearest(given: string, names: readonly string[]): string | undefined {
  const distances = names.map((name) => editDistance(given, normalized(name)));
  const least = Math.min(...distances);
  return least <= (given.length > 4 ? 2 : 1) ? names[distances.indexOf(least)] : undefined;
}

/** The Levenshtein distance. */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) {
      next.push(Math.min(next[j]! + 1, row[j + 1]! + 1, row[j]! + (a[i] === b[j] ? 0 : 1)));
    }
    row = next;
  }
  return row[b.length]!;
}
