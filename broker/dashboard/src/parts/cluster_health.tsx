import type { Cluster, EtcdMember, SettingDifference } from '../gen/api';
import { compareText, sentence, size } from '../text/format';
import { Badge, Card, Note } from './bits';
import { Table, type Column } from './table';

function Health({ member: { healthy, error, alarms = [] } }: { member: EtcdMember }) {
  if (alarms.length > 0) return <Badge tone="bad">alarm {alarms.join(', ')}</Badge>;
  return healthy ? <Badge tone="good">healthy</Badge> : <span class="alarm">{error}</span>;
}

const memberColumns: Column<EtcdMember>[] = [
  { title: 'etcd member', cell: ({ name, id }) => <b>{name ?? id ?? 'unknown'}</b> },
  { title: 'Address', cell: ({ address }) => address },
  { title: 'Role', cell: ({ id, leader, learner }) => id && (learner ? 'learner' : leader ? 'leader' : 'voter') },
  { title: 'Health', kind: 'text', cell: (member) => <Health member={member} /> },
  { title: 'Database', kind: 'number', cell: ({ databaseBytes }) => databaseBytes && size(databaseBytes) },
  { title: 'Version', cell: ({ version }) => version },
];

const differenceColumns: Column<SettingDifference>[] = [
  { title: 'Setting', cell: ({ setting }) => <b>{setting}</b> },
  {
    title: 'Value by broker',
    kind: 'text',
    cell: ({ values = {} }) =>
      Object.entries(values)
        .toSorted(([a], [b]) => compareText(a, b))
        .map(([broker, value]) => (
          <div key={broker}>
            {broker}: {value}
          </div>
        )),
  },
];

/** The cluster's problems are in the verdict at the top of the overview. */
export function ClusterHealth({ cluster }: { cluster: Cluster }) {
  const { etcdMembers = [], differences = [], notices = [], faultTolerance } = cluster;
  return (
    <>
      {etcdMembers.length + notices.length > 0 && (
        <Card title="Cluster">
          {faultTolerance?.summary && <Note tone="plain">{sentence(`the cluster ${faultTolerance.summary}`)}</Note>}
          {notices.map((notice) => (
            <Note key={notice} tone="plain">
              {sentence(notice)}
            </Note>
          ))}
          <Table
            label="etcd members"
            columns={memberColumns}
            rows={etcdMembers}
            id={({ id, address }) => id ?? address}
          />
        </Card>
      )}
      {differences.length > 0 && (
        <Card title="Settings that differ between brokers">
          <Table label="Differences" columns={differenceColumns} rows={differences} id={({ setting }) => setting} />
        </Card>
      )}
    </>
  );
}
