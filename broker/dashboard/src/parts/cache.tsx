// The result cache on the pages of a queue and a task.
import { invalidateCache, invalidateKey } from '../actions/cache';
import { num } from '../api/values';
import type { CacheStats, TaskSpec } from '../gen/api';
import { count, duration, percent, sentence } from '../text/format';
import { Actions, Card, Facts } from './bits';

function Lookups({ stats }: { stats: CacheStats }) {
  const served = num(stats.hits) + num(stats.stale);
  const total = served + num(stats.joined) + num(stats.misses);
  return (
    <>
      <Facts
        rows={[
          ['Hit ratio', total > 0 && percent(served / total)],
          ['Fresh hits', count(stats.hits)],
          ['Stale hits', count(stats.stale)],
          ['Joined a task', count(stats.joined)],
          ['Misses', count(stats.misses)],
          ['Invalidations', count(stats.invalidations)],
        ]}
      />
      <small>Counted since the last restart or failover.</small>
    </>
  );
}

export const QueueCache = ({ queue, stats }: { queue: string; stats: CacheStats }) => (
  <Card title="Result cache" tools={<Actions of={[invalidateCache(queue)]} />}>
    <Lookups stats={stats} />
  </Card>
);

export function TaskCache({ spec, explanation }: { spec?: TaskSpec; explanation?: string }) {
  if (!spec?.cache && !explanation) return null;
  const { effectiveKey, ttl, staleWhileRevalidate, staleIfError } = spec?.cache ?? {};
  return (
    <Card title="Result cache" tools={<Actions of={[invalidateKey(spec?.queue, effectiveKey)]} />}>
      {explanation && <p>{sentence(explanation)}</p>}
      <Facts
        rows={[
          ['Key', effectiveKey],
          ['TTL', ttl && duration(ttl)],
          ['Stale while revalidate', staleWhileRevalidate && duration(staleWhileRevalidate)],
          ['Stale if error', staleIfError && duration(staleIfError)],
        ]}
      />
    </Card>
  );
}
