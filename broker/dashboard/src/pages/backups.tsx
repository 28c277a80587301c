import { createBackup, deleteBackup, verifyBackup } from '../actions/backup';
import { call } from '../api/connect';
import type { Backup } from '../gen/api';
import { Actions, Empty, Heading } from '../parts/bits';
import { Loading } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { When } from '../parts/time';
import { useLoad } from '../state/load';
import { route, setParams } from '../state/route';
import { sentence, size } from '../text/format';

const columns = (folder: string | undefined): Column<Backup>[] => [
  {
    title: 'Backup',
    kind: 'text',
    cell: ({ backupId, label, path }) => (
      <>
        <b>{backupId}</b> {label}
        <small>{path}</small>
      </>
    ),
  },
  { title: 'Made', cell: ({ createTime }) => createTime && <When time={createTime} /> },
  { title: 'Size', kind: 'number', cell: ({ bytes }) => size(bytes) },
  { title: 'Version', cell: ({ version }) => version },
  {
    title: 'Actions',
    kind: 'buttons',
    cell: (backup) => <Actions of={[verifyBackup(folder, backup), deleteBackup(folder, backup)]} />,
  },
];

export function Backups() {
  const { folder } = route.value.params;
  const backups = useLoad<Backup[]>(
    {
      load: async ({ signal }) => (await call('AdminService/ListBackups', { folder }, signal)).backups ?? [],
      every: 10_000,
    },
    [folder],
  );
  return (
    <>
      <Heading title="Backups">
        <input
          aria-label="Folder"
          placeholder="Folder: default"
          defaultValue={folder}
          onChange={(event) => setParams({ folder: event.currentTarget.value.trim() })}
        />
        {backups.data && <Actions main of={[createBackup(folder)]} />}
      </Heading>
      <div class="card">
        {backups.error?.code === 'failed_precondition' ? (
          <Empty title="This broker makes no backups">{sentence(backups.error.message)}</Empty>
        ) : (
          <Loading of={backups}>
            {(all) =>
              all.length > 0 ? (
                <Table
                  label="Backups"
                  columns={columns(folder)}
                  rows={all.toReversed()}
                  id={({ backupId }) => backupId}
                />
              ) : (
                <Empty title="No backups in this folder" line="penstock backup create --keep 7">
                  A lost disk loses what was enqueued after the last backup.
                </Empty>
              )
            }
          </Loading>
        )}
      </div>
    </>
  );
}
