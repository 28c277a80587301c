import { useLayoutEffect, useRef } from 'preact/hooks';
import { createBackup, deleteBackup, verifyBackup, type Place } from '../actions/backup';
import { call } from '../api/connect';
import type { Backup, Cluster, ListBackupsResponse } from '../gen/api';
import { Actions, Badge, Card, Empty, Heading, Note } from '../parts/bits';
import { Loading } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { When } from '../parts/time';
import { useLoad, type Loaded } from '../state/load';
import { route, setParams } from '../state/route';
import { sentence, size } from '../text/format';

const columns = (place: Place): Column<Backup>[] => [
  {
    title: 'Backup',
    kind: 'text',
    cell: ({ backupId, label, path, broker, corrupt }) => (
      <>
        <b>{backupId}</b> {label} {corrupt && <Badge tone="bad">corrupt</Badge>}
        <small>{broker ? `${broker}: ${path ?? ''}` : path}</small>
      </>
    ),
  },
  { title: 'Created', cell: ({ createTime }) => createTime && <When time={createTime} /> },
  { title: 'Size', kind: 'number', cell: ({ bytes }) => bytes && size(bytes) },
  { title: 'Version', cell: ({ version }) => version },
  {
    title: 'Actions',
    kind: 'buttons',
    cell: (backup) => <Actions of={[verifyBackup(place, backup), deleteBackup(place, backup)]} />,
  },
];

function useBackups(place: Place): Loaded<ListBackupsResponse> {
  return useLoad<ListBackupsResponse>(
    {
      load: ({ signal }) => call('AdminService/ListBackups', place, signal),
      every: 10_000,
    },
    [place.folder, place.partition],
  );
}

function List({ place, backups }: { place: Place; backups: Loaded<ListBackupsResponse> }) {
  if (backups.error?.code === 'failed_precondition') {
    return <Empty title="Backups are unavailable">{sentence(backups.error.message)}</Empty>;
  }
  return (
    <Loading of={backups}>
      {({ backups: all = [], problems = [] }) => (
        <>
          {problems.map((problem) => (
            <Note key={problem} tone="warn">
              The list may be incomplete: {problem}
            </Note>
          ))}
          {all.length > 0 ? (
            <Table
              label="Backups"
              columns={columns(place)}
              rows={all.toReversed()}
              id={({ broker = '', backupId = 0 }) => `${broker}/${backupId}`}
            />
          ) : (
            <Empty title="No backups in this directory" line="penstock backup create --keep 7">
              Create backups regularly so that you can recover from disk failure.
            </Empty>
          )}
        </>
      )}
    </Loading>
  );
}

function Folder({ folder = '' }: Place) {
  const input = useRef<HTMLInputElement>(null);
  // After a link or the Back button, the field shows the address and not what was typed before.
  useLayoutEffect(() => {
    if (input.current) input.current.value = folder;
  }, [folder]);
  return (
    <input
      ref={input}
      aria-label="Directory"
      placeholder="Directory: default"
      onChange={(event) => setParams({ folder: event.currentTarget.value.trim() })}
    />
  );
}

function OfBroker(place: Place) {
  const backups = useBackups(place);
  return (
    <>
      <Heading title="Backups">
        <Folder {...place} />
        {backups.data && <Actions main of={[createBackup(place)]} />}
      </Heading>
      <div class="card">
        <List place={place} backups={backups} />
      </div>
    </>
  );
}

// Each is loaded by itself, so that a partition without a leader hides no other.
function OfPartition({ place, queues }: { place: Place; queues?: string[] }) {
  const backups = useBackups(place);
  return (
    <Card title={`Partition ${place.partition ?? 0}: ${queues?.join(' ') ?? 'all other queues'}`}>
      <List place={place} backups={backups} />
    </Card>
  );
}

export function Backups({ partitions = [] }: { partitions?: Cluster[] }) {
  const { folder } = route.value.params;
  if (partitions.length === 0) return <OfBroker folder={folder} />;
  return (
    <>
      <Heading title="Backups">
        <Folder folder={folder} />
        <Actions main of={[createBackup({ folder }, true)]} />
      </Heading>
      {partitions.map(({ queues }, partition) => (
        <OfPartition key={partition} place={{ folder, partition }} queues={queues} />
      ))}
    </>
  );
}
