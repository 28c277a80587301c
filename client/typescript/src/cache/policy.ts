// The task option `cache`.
import { invalidField, shown } from '../errors';
import type { CachePolicyInit } from '../gen/messages';
import { isRecord } from '../options';
import { toMillis } from '../span';
import type { CachePolicy } from './types';

const durationMax = 365 * 86_400_000;

export function toCachePolicy(policy: CachePolicy): CachePolicyInit {
  if (policy.ttl === undefined) throw invalidField('cache.ttl', 'is required; set how long a result is fresh');
  const headers = variedHeaders(policy);
  const init: CachePolicyInit = { key: policy.key, vary: headers && { headers } };
  for (const name of ['ttl', 'staleWhileRevalidate', 'staleIfError'] as const) {
    const span = policy[name];
    if (span === undefined) continue;
    const millis = toMillis(span, `cache.${name}`);
    const minimum = name === 'ttl' ? 1 : 0;
    if (millis < minimum || millis > durationMax) {
      throw invalidField(`cache.${name}`, `must be from ${minimum} ms to 365 days, got ${shown(span)}`);
    }
    init[name] = millis;
  }
  return init;
}

function variedHeaders({ vary }: CachePolicy): readonly string[] | undefined {
  if (vary === undefined) return undefined;
  const names: unknown = isRecord(vary) && 'headers' in vary ? vary.headers : vary;
  if (Array.isArray(names) && names.every((name) => typeof name === 'string')) return names;
  throw invalidField('cache.vary', `must be an array of header names, got ${shown(vary)}`);
}

/** Checks one use of a definition that has a cache key. `override` is the call's own policy. */
export function checkFixedKey(type: string, payload: unknown, override: CachePolicy | null | undefined): void {
  const hasArguments = isRecord(payload) ? Object.keys(payload).length > 0 : payload !== undefined && payload !== null;
  if (!hasArguments || override === null || override?.key !== undefined) return;
  throw invalidField(
    'cache.key',
    `the definition of ${type} has a key, so all payloads would get the same result; remove the key, or pass one with each task: definition.with(payload, { cache: { key } })`,
  );
}

export function checkFanOutKey(policy: CachePolicy | null | undefined): void {
  if (policy?.key) throw invalidField('cache.key', 'all items of a map would get the same result; remove the key');
}
