// The counts and charts of one queue, or of all.
import { num, seconds } from '../api/values';
import type { QueueStats } from '../gen/api';
import { pointSeconds, useHistory } from '../state/history';
import { href, route, setParams, tasksHref } from '../state/route';
import { status } from '../state/status';
import { count, rate, shortCount, span } from '../text/format';
import { Card, Choice } from './bits';
import { Chart } from './chart';
import { Loading } from './loading';

interface Props {
  queue?: string;
  stats: QueueStats;
}

export const Counts = ({ queue, stats }: Props) => (
  <div class="counts">
    {(['available', 'running', 'scheduled', 'retryable', 'dead'] as const).map((state) => (
      <a
        key={state}
        href={state === 'dead' ? href('dead', '', { queue }) : tasksHref({ queue, state })}
        class={state === 'dead' && stats.dead ? 'alarm' : undefined}
      >
        <b>{num(stats[state]) < 1e8 ? count(stats[state]) : shortCount(num(stats[state]))}</b> {state}
      </a>
    ))}
  </div>
);

const ranges: Record<string, number> = { '15m': 900, '1h': 3600, '3h': 10_800 };
const ageTops = [10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, 86_400, 259_200, 604_800];

export function Charts({ queue, stats }: Props) {
  const history = useHistory(queue, status.value.data?.broker.epoch);
  const { range: asked = '' } = route.value.params;
  const young = (history.data?.length ?? 0) * pointSeconds < 900;
  const chosen = Object.hasOwn(ranges, asked) ? asked : young ? '15m' : '1h';
  const range = ranges[chosen] ?? 0;
  const options = Object.keys(ranges).map((name): [string, string] => [name, name]);
  return (
    <Card
      title="History"
      tools={<Choice label="Range" options={options} value={chosen} onChoose={(range) => setParams({ range })} />}
    >
      <Loading of={history}>
        {(points) => (
          <div class="charts">
            <Chart
              {...{ points, range }}
              title="Available tasks"
              series={[{ name: 'available', field: 'available', colour: 'first', now: num(stats.available) }]}
              write={shortCount}
              tops={[10]}
            />
            <Chart
              {...{ points, range }}
              title="Oldest available task"
              series={[{ name: 'oldest', field: 'oldestSeconds', colour: 'first', now: seconds(stats.oldestAge) }]}
              write={span}
              tops={ageTops}
            />
            <Chart
              {...{ points, range }}
              title="Rates"
              series={[
                { name: 'enqueued', field: 'enqueueRate', colour: 'first', now: stats.enqueueRate ?? 0 },
                { name: 'finished', field: 'finishRate', colour: 'second', now: stats.finishRate ?? 0 },
                { name: 'failed', field: 'failRate', colour: 'third' },
              ]}
              write={rate}
            />
          </div>
        )}
      </Loading>
    </Card>
  );
}
