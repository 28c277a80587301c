// The tiles and charts of one queue or task type, or of all of them.
import { num, seconds } from '../api/values';
import type { QueueStats, TaskStats } from '../gen/api';
import { coveredSeconds, ranges, selectedRange, useHistory, type History } from '../state/history';
import { href, setParams, tasksHref } from '../state/route';
import { count, latency, percent, rate, rateFormatFor, shortCount, span } from '../text/format';
import { Card, Choice, Note } from './bits';
import { Chart, type Series } from './chart';
import { Loading } from './loading';

interface Props {
  queue?: string;
  stats: QueueStats;
}

const tileCount = (value: string | undefined) => (num(value) < 1e6 ? count(value) : shortCount(num(value)));

export const Counts = ({ queue, stats }: Props) => (
  <div class="counts">
    {(['available', 'running', 'blocked', 'scheduled', 'retryable'] as const).map((state) => (
      <a key={state} href={tasksHref({ queue, state })}>
        <b>{tileCount(stats[state])}</b> {state}
      </a>
    ))}
    <a href={tasksHref({ queue, state: 'completed' })} title="Includes tasks that are no longer retained">
      <b>{tileCount(stats.completedTotal)}</b> completed
    </a>
    <a href={href('dead', '', { queue })} class={stats.dead ? 'alarm' : undefined}>
      <b>{tileCount(stats.dead)}</b> dead
    </a>
  </div>
);

/** Undefined if no attempt ended. */
export const failureRate = (stats: TaskStats = {}): number | undefined =>
  num(stats.completed) + num(stats.failed) > 0 ? (stats.failureRate ?? 0) : undefined;

export const percentile = (time: 'waitTime' | 'runTime', name: 'p50' | 'p95') => (stats?: TaskStats) =>
  stats?.[time] && seconds(stats[time][name]);

const ageTops = [10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, 86_400, 259_200, 604_800];
const timeTops = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, ...ageTops];
const rateTops = [1, 5, 20, 60, 120, 300, 600, 1200, 1800].map((perHour) => perHour / 3600);

export const RangeChoice = ({ history }: { history?: History }) => (
  <Choice
    label="Time range"
    options={Object.keys(ranges).map((name) => [name, name])}
    value={selectedRange() ?? history?.range ?? ''}
    onChoose={(range) => setParams({ range })}
  />
);

const enqueueRate = (history: History) =>
  (history.points ?? []).reduce((sum, point) => sum + num(point.enqueued), 0) / coveredSeconds(history);

/** The Enqueued and Throughput charts share a unit. */
const sharedRateFormat = (history: History) => rateFormatFor([enqueueRate(history), history.total?.throughput ?? 0]);

function QueueCharts({ history, stats }: { history: History; stats: QueueStats }) {
  return (
    <>
      <Chart
        title="Available tasks"
        {...{ history, format: shortCount, tops: [10] }}
        series={[
          { name: 'now', color: 'first', value: (point) => num(point.available), summary: num(stats.available) },
        ]}
      />
      <Chart
        title="Oldest available task"
        {...{ history, format: span, tops: ageTops }}
        series={[
          {
            name: 'now',
            color: 'first',
            value: (point) => seconds(point.oldestAge),
            summary: seconds(stats.oldestAge),
          },
        ]}
      />
      <Chart
        title="Enqueued"
        {...{ history, format: sharedRateFormat(history), tops: rateTops }}
        series={[
          {
            name: 'average',
            color: 'first',
            value: (point, length) => num(point.enqueued) / length,
            summary: enqueueRate(history),
          },
        ]}
      />
    </>
  );
}

/** Each rate has its own chart, so that a burst in one cannot flatten the others. `stats` adds the queue charts. */
export function HistoryCharts({ history, stats }: { history: History; stats?: QueueStats }) {
  const series = (name: string, color: Series['color'], read: (stats?: TaskStats) => number | undefined): Series => ({
    name,
    color,
    value: (point) => read(point.stats),
    summary: read(history.total),
  });
  const times = (time: 'waitTime' | 'runTime') => [
    series('p50', 'first', percentile(time, 'p50')),
    series('p95', 'second', percentile(time, 'p95')),
  ];
  return (
    <>
      {history.incomplete && (
        <Note tone="warn">
          The counts may be too low: too many queues or task types were active at once, or a stored record is corrupt.
        </Note>
      )}
      <div class="charts">
        {stats && <QueueCharts {...{ history, stats }} />}
        <Chart
          title="Throughput"
          {...{ history, format: stats ? sharedRateFormat(history) : rate, tops: rateTops }}
          series={[series('average', 'first', (tasks) => tasks?.throughput ?? 0)]}
        />
        <Chart title="Wait time" {...{ history, format: latency, tops: timeTops }} series={times('waitTime')} />
        <Chart title="Run time" {...{ history, format: latency, tops: timeTops }} series={times('runTime')} />
        <Chart
          title="Failure rate"
          {...{ history, format: percent, tops: [0.01, 0.05, 0.1, 0.2, 0.5] }}
          series={[series('of attempts', 'third', failureRate)]}
        />
        {stats && (
          <Chart
            title="Became dead"
            {...{ history, format: shortCount, tops: [10] }}
            series={[series('in total', 'third', (tasks) => num(tasks?.dead))]}
          />
        )}
      </div>
    </>
  );
}

export function Charts({ queue, stats }: Props) {
  const loaded = useHistory({ queue, groupBy: 'STATS_GROUPING_QUEUE', limit: 1 });
  const tools = (
    <>
      <a href={href('types', '', { queue, range: selectedRange() })}>By task type</a>
      <RangeChoice history={loaded.data} />
    </>
  );
  return (
    <Card title="History" tools={tools}>
      <Loading of={loaded}>{(history) => <HistoryCharts {...{ history, stats }} />}</Loading>
    </Card>
  );
}
