// Statistics for the time range in the URL.
import { call } from '../api/connect';
import type { GetStatsRequest, GetStatsResponse } from '../gen/api';
import { useLoad, type Loaded } from './load';
import { route } from './route';

/** In seconds. Longer ranges change more slowly and cost the broker more, so they are refreshed less often. */
export const ranges = {
  '15m': { length: 900, refresh: 5 },
  '1h': { length: 3600, refresh: 10 },
  '3h': { length: 10_800, refresh: 20 },
  '24h': { length: 86_400, refresh: 30 },
  '7d': { length: 604_800, refresh: 60 },
};
export type Range = keyof typeof ranges;

export interface History extends GetStatsResponse {
  range: Range;
}

export function selectedRange(): Range | undefined {
  const { range = '' } = route.value.params;
  return Object.hasOwn(ranges, range) ? (range as Range) : undefined;
}

/** The seconds that a response covers, which are fewer than requested while the broker is new. */
export const coveredSeconds = ({ startTime = '', endTime = '' }: GetStatsResponse): number =>
  Math.max(1, (Date.parse(endTime) - Date.parse(startTime)) / 1000);

/** Without a selected range, it shows an hour, or 15 minutes if that is all there is. */
export function useHistory(request: GetStatsRequest): Loaded<History> {
  const selected = selectedRange();
  return useLoad<History>(
    {
      async load({ signal, before }) {
        const read = async (range: Range): Promise<History> => {
          const window = `${ranges[range].length}s`;
          return {
            range,
            ...(await call('StatsService/GetStats', { ...request, window, includePoints: true }, signal)),
          };
        };
        const history = await read(selected ?? before?.range ?? '1h');
        const best = selected ?? (coveredSeconds(history) < ranges['15m'].length ? '15m' : '1h');
        return history.range === best ? history : read(best);
      },
      every: ({ range }) => ranges[range].refresh * 1000,
    },
    [JSON.stringify(request), selected],
  );
}
