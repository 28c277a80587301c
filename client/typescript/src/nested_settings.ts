// The broker replaces a nested setting of a queue as a whole, so the fields that a change does not name come from the queue.
import type { QueueSettings } from './admin_types';
import { toMillis } from './span';
import type { RetryPolicy } from './task_types';

/** An empty object stays empty, which resets the setting. `read` is called only if there is something to merge. */
export async function keepUnnamed(
  given: QueueSettings,
  mergeEvents: boolean,
  read: () => Promise<QueueSettings>,
): Promise<QueueSettings> {
  const policy = namedFields(given.retryPolicy);
  const events = mergeEvents && given.events?.queue !== '' ? namedFields(given.events) : undefined;
  if (policy === undefined && events === undefined) return given;
  const stored = await read();
  return {
    ...given,
    ...(policy && { retryPolicy: mergePolicy(stored.retryPolicy ?? {}, policy) }),
    ...(events && { events: { ...stored.events, ...events } }),
  };
}

function namedFields<Setting extends object>(setting: Setting | undefined): Setting | undefined {
  const fields = Object.entries(setting ?? {}).filter(([, value]) => value !== undefined);
  return fields.length === 0 ? undefined : (Object.fromEntries(fields) as Setting);
}

/** Stored fields give way where the broker would reject the combination. */
function mergePolicy(stored: RetryPolicy, given: RetryPolicy): RetryPolicy {
  const kept = { ...stored };
  if (given.multiplier) kept.backoff = 'exponential';
  if (given.backoff && given.backoff !== 'exponential') kept.multiplier = undefined;
  const initial = toMillis(given.initialBackoff ?? 0, 'retryPolicy.initialBackoff');
  kept.maxBackoff = Math.max(toMillis(kept.maxBackoff ?? 0, 'retryPolicy.maxBackoff'), initial);
  return { ...kept, ...given };
}
