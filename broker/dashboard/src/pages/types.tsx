// Throughput, failure rate, wait time and run time by task type.
import { num } from '../api/values';
import type { StatsRow, TaskStats } from '../gen/api';
import { Badge, Card, Empty, Heading } from '../parts/bits';
import { failureRate, HistoryCharts, percentile, RangeChoice } from '../parts/figures';
import { Loading } from '../parts/loading';
import { found, Search } from '../parts/search';
import { Table, type Column } from '../parts/table';
import { selectedRange, useHistory, type History } from '../state/history';
import { href, queueHref, route, setParams, tasksHref } from '../state/route';
import type { Status } from '../state/status';
import { compareText, count, latency, percent, rateFormatFor } from '../text/format';

const maxRows = 1000;

const figure = (
  title: string,
  read: (stats?: TaskStats) => number | undefined,
  format: (value: number) => string,
): Column<StatsRow> => ({
  title,
  kind: 'number',
  order: ({ stats }) => read(stats) ?? -1,
  cell({ stats }) {
    const value = read(stats);
    return <span class={value ? undefined : 'zero'}>{value === undefined ? '–' : format(value)}</span>;
  },
});

/** The broker decides which failure rates are too high. */
function failureColumn({ queues }: Status): Column<StatsRow> {
  const column = figure('Failure rate', failureRate, percent);
  const findings = new Map(queues.map(({ name, findings = [] }) => [name, findings]));
  return {
    ...column,
    cell(row) {
      const failing = findings.get(row.queue)?.find(({ code, type }) => code === 'failing' && type === row.type);
      if (!failing) return column.cell(row);
      return (
        <span title={failing.cause}>
          <Badge tone="bad">failing</Badge> <b class="alarm">{column.cell(row)}</b>
        </span>
      );
    },
  };
}

const columnsFor = (rows: StatsRow[], status: Status): Column<StatsRow>[] => [
  {
    title: 'Type',
    kind: 'text',
    order: ({ type = '' }) => type,
    cell: ({ type, queue }) =>
      type ? <a href={href('types', type, { queue, range: selectedRange() })}>{type}</a> : '(other)',
  },
  {
    title: 'Queue',
    kind: 'text',
    order: ({ queue = '' }) => queue,
    cell: ({ queue }) => queue && <a href={queueHref(queue)}>{queue}</a>,
  },
  figure('Completed', (stats) => num(stats?.completed), count),
  figure(
    'Throughput',
    (stats) => stats?.throughput ?? 0,
    rateFormatFor(rows.map(({ stats }) => stats?.throughput ?? 0)),
  ),
  failureColumn(status),
  figure('Wait p50', percentile('waitTime', 'p50'), latency),
  figure('Wait p95', percentile('waitTime', 'p95'), latency),
  figure('Run p50', percentile('runTime', 'p50'), latency),
  figure('Run p95', percentile('runTime', 'p95'), latency),
];

function TypeTable({ history: { rows = [], other, range }, status }: { history: History; status: Status }) {
  const shown = [...found(rows, ({ type, queue }) => [type, queue]), ...(other ? [{ stats: other }] : [])];
  if (shown.length > 0) {
    return (
      <Table<StatsRow>
        label="Task types"
        columns={columnsFor(shown, status)}
        rows={shown}
        id={({ queue = '', type = '' }) => `${queue} ${type}`}
      />
    );
  }
  return <Empty title={rows.length > 0 ? 'No matching task types' : `No tasks ran in the last ${range}`} />;
}

/** All task types, or only `type`. */
export function TaskTypes({ status, type }: { status: Status; type: string }) {
  const { queue = '' } = route.value.params;
  const loaded = useHistory({ queue, type, limit: maxRows });
  // A deleted queue still has statistics.
  const queues = [...new Set(['', queue, ...status.queues.map(({ name = '' }) => name)])].toSorted(compareText);
  const list = { href: href('types', '', { range: selectedRange() }), text: 'Task types' };
  return (
    <>
      <Heading title={type || list.text} above={type ? list : undefined}>
        {type && <a href={tasksHref({ queue, type })}>View tasks</a>}
        <select
          class="queue-choice"
          aria-label="Queue"
          value={queue}
          onChange={(event) => setParams({ queue: event.currentTarget.value })}
        >
          {queues.map((name) => (
            <option key={name} value={name}>
              {name || 'All queues'}
            </option>
          ))}
        </select>
        <RangeChoice history={loaded.data} />
      </Heading>
      <Loading of={loaded}>
        {(history) => (
          <>
            <Card title="History">
              <HistoryCharts history={history} />
            </Card>
            <Card title={`Last ${history.range}`} tools={!type && <Search label="Search task types" />}>
              <TypeTable history={history} status={status} />
            </Card>
          </>
        )}
      </Loading>
    </>
  );
}
