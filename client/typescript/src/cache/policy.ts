// The task option `cache`.
import { invalidField, shown } from '../errors';
import type { CachePolicyInit } from '../gen/messages';
import { toMillis } from '../span';
import type { CachePolicy } from './types';

const durationMax = 365 * 86_400_000;

export function toCachePolicy(policy: CachePolicy): CachePolicyInit {
  if (policy.ttl === undefined) throw invalidField('cache.ttl', 'is required; set how long a result is fresh');
  const init: CachePolicyInit = { key: policy.key };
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
