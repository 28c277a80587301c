// The groups (tenants) of a queue with the largest backlog and the longest wait.
import { call } from '../api/connect';
import { num, seconds } from '../api/values';
import type { GroupStats } from '../gen/api';
import { Card } from '../parts/bits';
import { Loading } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { useLoad } from '../state/load';
import { tasksHref } from '../state/route';
import { count, duration } from '../text/format';

const title = 'Backlog by group';
// The broker scans the queue's lanes for each request.
const pollMs = 5000;

const columns: Column<GroupStats>[] = [
  {
    title: 'Group',
    kind: 'text',
    cell: ({ group }) => (group ? <a href={tasksHref({ group })}>{group}</a> : <span class="muted">No group</span>),
  },
  {
    title: 'Available',
    kind: 'number',
    cell: ({ available }) => count(available),
    order: ({ available }) => num(available),
  },
  {
    title: 'Longest wait',
    kind: 'number',
    cell: ({ oldestAge }) => duration(oldestAge),
    order: ({ oldestAge }) => seconds(oldestAge),
  },
];

export function Groups({ queue }: { queue: string }) {
  const loaded = useLoad<GroupStats[]>(
    {
      load: async ({ signal }) =>
        (await call('AdminService/GetQueue', { name: queue, includeGroups: true }, signal)).groups ?? [],
      every: pollMs,
    },
    [queue],
  );
  if (loaded.data ? loaded.data.length === 0 : !loaded.error) return null;
  return (
    <Card title={title}>
      <Loading of={loaded}>
        {(groups) => <Table label={title} columns={columns} rows={groups} id={({ group = '' }) => group} />}
      </Loading>
    </Card>
  );
}
