// The past of a queue, or of all, for charts.
import { call } from '../api/connect';
import type { QueuePoint } from '../gen/api';
import { useLoad } from './load';

export const pointSeconds = 10;
// Three hours, as much as the broker keeps: a page that stays open does not grow.
const pointsKept = (3 * 3600) / pointSeconds;

/** `epoch` is the broker's; after a restart its points may be numbered anew. */
export function useHistory(queue: string | undefined, epoch: string | undefined) {
  return useLoad<QueuePoint[]>(
    {
      async load({ signal, before = [] }) {
        const afterNumber = before.at(-1)?.number;
        const { points = [] } = await call('AdminService/GetQueueHistory', { queue, afterNumber }, signal);
        return points.length === 0 ? before : [...before, ...points].slice(-pointsKept);
      },
      every: (pointSeconds * 1000) / 2,
    },
    [queue, epoch],
  );
}
