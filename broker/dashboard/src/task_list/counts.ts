// How many tasks match a filter, by state.
import { countTasks, type TaskCounts } from '../api/lists';
import { num, type State } from '../api/values';
import type { QueueStats } from '../gen/api';
import { toFilter } from '../rules/filter';
import { useLoad } from '../state/load';
import { pollInterval } from '../state/long_list';
import { tasksHref, type Params } from '../state/route';
import type { Status } from '../state/status';

export interface StateCount {
  value: number;
  /** Counting stopped early, so the value is a lower bound. */
  partial: boolean;
}

export interface Counts {
  of: (state: State) => StateCount | undefined;
  error?: string;
}

const maxRequests = 20;

/** Queue statistics are exact and need no scan, but they only apply if the filter is at most a queue. */
function statsFor(params: Params, { queues, totals }: Status): QueueStats | undefined {
  if (Object.entries(params).some(([name, value]) => value && name !== 'queue' && name !== 'state')) return undefined;
  return params.queue ? queues.find(({ name }) => name === params.queue)?.stats : totals;
}

export function useCounts(params: Params, status: Status, live: boolean): Counts {
  const stats = statsFor(params, status);
  const scanned = { ...params, state: stats && 'completed,cancelled' };
  const { data, error } = useLoad<TaskCounts>(
    {
      load: ({ signal }) => countTasks(toFilter(scanned), maxRequests, signal),
      every: ({ elapsedMs }) => (live ? pollInterval(elapsedMs) : undefined),
    },
    // The list reloads when any parameter changes, and the counts must be as recent.
    [tasksHref(params), !stats, live],
  );
  return {
    of: (state) =>
      stats && state !== 'completed' && state !== 'cancelled'
        ? { value: num(stats[state]), partial: false }
        : data && { value: num(data.values.get(state)), partial: data.partial },
    error: error?.message,
  };
}
