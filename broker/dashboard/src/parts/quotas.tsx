import { call } from '../api/connect';
import type { ListQuotasResponse, Quota } from '../gen/api';
import { useLoad } from '../state/load';
import { rate, size } from '../text/format';
import { Card } from './bits';
import { Table, type Column } from './table';

const columns: Column<Quota>[] = [
  { title: 'Quota', cell: (quota) => quota.name },
  { title: 'Queues', kind: 'text', cell: (quota) => quota.queues?.join(', ') },
  {
    title: 'Stored',
    kind: 'number',
    cell: ({ storedBytes, maxStoredBytes }) =>
      size(storedBytes) + (maxStoredBytes ? ` of ${size(maxStoredBytes)}` : ''),
  },
  {
    title: 'Enqueue rate',
    kind: 'number',
    cell: ({ enqueueRate, maxEnqueueRate }) =>
      rate(enqueueRate) + (maxEnqueueRate ? ` of ${rate(maxEnqueueRate)}` : ''),
  },
  { title: 'State', cell: (quota) => (quota.exceeded ? <b>Exceeded</b> : 'OK') },
];

export function Quotas() {
  const { data, error } = useLoad<ListQuotasResponse>(
    { load: ({ signal }) => call('AccessService/ListQuotas', {}, signal), every: 5000 },
    [],
  );
  if (!data?.quotas) return null;
  return (
    <Card title="Quotas">
      {(error ?? data.missingPartitions) && (
        <p>A leader did not respond, so this usage is incomplete or out of date.</p>
      )}
      <Table label="Quotas" columns={columns} rows={data.quotas} id={(quota) => quota.name} />
    </Card>
  );
}
