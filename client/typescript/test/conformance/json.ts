// Between the JSON of the conformance kit and the values of this library.
import { existsSync, readFileSync } from 'node:fs';
import { PenstockError, type TokenOptions } from '../../src/index';

export type Json = Record<string, unknown>;

export function tlsOption(caFile: string | undefined): { tls?: { ca: Buffer } } {
  return caFile === undefined ? {} : { tls: { ca: readFileSync(caFile) } };
}

export function tokenOption(token: string | undefined, file: string | undefined): TokenOptions['token'] {
  if (file === undefined) return token;
  return () => {
    const text = existsSync(file) ? readFileSync(file, 'utf8') : '';
    return text.trim() === '' ? Promise.reject(new Error('no token')) : Promise.resolve(text);
  };
}

/** Fields that are seconds there and milliseconds here. */
const durations = new Set(
  (
    'delay start_within run_timeout life_timeout initial_backoff max_backoff window result_retention dead_retention ' +
    'late_threshold ttl stale_while_revalidate stale_if_error age fallback_max_age spool_timeout ' +
    'cancelled_retention interval period duration timeout lease drain_grace batch_wait remaining time_left oldest_age ' +
    'expected low high retry_after open_for max_open_for max_retention'
  ).split(' '),
);
/** Their keys are texts of users. */
const maps = new Set(['headers', 'worker_labels', 'group_weights', 'labels', 'named_costs']);
const bytes = new Set(['payload', 'result', 'checkpoint']);

export const snake = (name: string): string => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
const camel = (name: string): string => name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());

/** The window of a circuit breaker counts attempts, so it must not be converted like a duration. */
const within = (parent: string, key: string): string => (parent === 'circuit_breaker' && key === 'window' ? '' : key);

export function fromKit(value: unknown, name = ''): unknown {
  if (Array.isArray(value)) return value.map((item) => fromKit(item, name));
  if (typeof value === 'number' && durations.has(name)) return value * 1000;
  if (typeof value === 'string' && bytes.has(name)) return Buffer.from(value, 'base64');
  if (value === null || typeof value !== 'object' || maps.has(name) || name === 'json' || name === 'workflow')
    return value;
  const fields = Object.entries(value).map(([key, part]) => [camel(key), fromKit(part, within(name, key))]);
  return Object.fromEntries(fields);
}

export function toKit(value: unknown, name = ''): unknown {
  if (value instanceof Date) return value.toISOString();
  if (Buffer.isBuffer(value)) return value.toString('base64');
  if (Array.isArray(value)) return value.map((item) => toKit(item, name));
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'number' && durations.has(name)) return value / 1000;
  // A position has numbers of tasks under the names that times have elsewhere.
  if (value === null || typeof value !== 'object' || maps.has(name) || name === 'position') return value;
  const fields = Object.entries(value).map(([key, part]) => [snake(key), toKit(part, within(name, snake(key)))]);
  return Object.fromEntries(fields);
}

export function errorToKit(error: unknown): Json {
  if (!(error instanceof PenstockError))
    return { code: 'UNKNOWN', message: error instanceof Error ? error.stack : String(error) };
  const { code, message, field, limit, retryAfter } = error;
  return { code, message, field: field && snake(field), limit, retry_after: retryAfter && retryAfter / 1000 };
}
