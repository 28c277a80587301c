import { countTasks, type TaskCounts } from '../api/lists';
import { isWaiting, states } from '../api/values';
import type { Queue } from '../gen/api';
import { Actions, Card, Count } from '../parts/bits';
import { Loading, Refresh } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { toFilter } from '../rules/filter';
import { useLoad } from '../state/load';
import { queueHref, tasksHref, type Params } from '../state/route';
import { count } from '../text/format';
import { anySource, redriveQueue } from './redrive';

interface Source {
  name: string;
  counts: TaskCounts;
}

const maxRequests = 20;

const deadLetteredIn = (queue: string | undefined, source = anySource): Params => ({
  queue,
  state: states.filter(isWaiting).join(','),
  'dead-letter-source': source,
});

const totalOf = ({ values }: TaskCounts) => [...values.values()].reduce((sum, value) => sum + value, 0);

const sourceColumns = (queue: string | undefined): Column<Source>[] => [
  { title: 'Source queue', kind: 'text', cell: ({ name }) => <a href={queueHref(name)}>{name}</a> },
  {
    title: 'Tasks',
    kind: 'number',
    cell: ({ name, counts }) => (
      <a href={tasksHref(deadLetteredIn(queue, name))}>
        {count(totalOf(counts))}
        {counts.partial && '+'}
      </a>
    ),
  },
  { title: 'Actions', kind: 'buttons', cell: ({ name }) => <Actions of={[redriveQueue(queue, name)]} /> },
];

/** Counting by source scans the queue, so it is not polled. */
export function DeadLetterSources({ queue: { name: queue, deadLetterSources = [], stats } }: { queue: Queue }) {
  const sources = useLoad<Source[]>(
    {
      async load({ signal }) {
        const requests = Math.ceil(maxRequests / deadLetterSources.length);
        const counted: Source[] = [];
        for (const name of deadLetterSources) {
          counted.push({ name, counts: await countTasks(toFilter(deadLetteredIn(queue, name)), requests, signal) });
        }
        return counted;
      },
    },
    [deadLetterSources.join(), !stats?.deadLettersUnhandled],
  );
  return (
    <Card title="Dead-lettered tasks" tools={<Refresh of={sources} />}>
      <Loading of={sources}>
        {(rows) => <Table label="Source queues" columns={sourceColumns(queue)} rows={rows} id={({ name }) => name} />}
      </Loading>
    </Card>
  );
}

const queueColumns = (source: (queue: Queue) => string): Column<Queue>[] => [
  { title: 'Queue', cell: ({ name }) => <a href={queueHref(name)}>{name}</a> },
  {
    title: 'Source queues',
    kind: 'text',
    cell: ({ deadLetterSources = [] }) => <span class="clipped">{deadLetterSources.join(', ')}</span>,
  },
  {
    title: 'Total tasks',
    kind: 'number',
    cell: ({ name, stats }) => <Count value={stats?.deadLettered} href={tasksHref(deadLetteredIn(name))} />,
  },
  { title: 'Actions', kind: 'buttons', cell: (queue) => <Actions of={[redriveQueue(queue.name, source(queue))]} /> },
];

/** If `selected` is a source queue, a redrive applies only to its tasks. */
export function DeadLetterQueues({ queues, selected }: { queues: Queue[]; selected: string }) {
  const columns = queueColumns(({ name }) => (selected && selected !== name ? selected : anySource));
  return (
    <Card title="Tasks in dead-letter queues">
      <Table label="Dead-letter queues" columns={columns} rows={queues} id={({ name }) => name} />
    </Card>
  );
}
