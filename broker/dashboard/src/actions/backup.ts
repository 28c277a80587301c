import { call, stream } from '../api/connect';
import type { Backup } from '../gen/api';
import { may, mayChange } from '../state/session';
import { command } from '../text/command';
import { size } from '../text/format';
import type { Action } from './action';

/** Where backups are. Only a cluster with partitions needs `partition`. */
export interface Place {
  folder?: string;
  partition?: number;
}

const optionsOf = ({ folder, partition }: Place) => ({ folder, partition: partition?.toString() });
const directoryOf = ({ folder }: Place) => (folder ? ` in ${folder}` : '');
const nameOf = (place: Place, backupId = 0) =>
  `${backupId}${place.partition === undefined ? '' : ` of partition ${place.partition}`}${directoryOf(place)}`;

export const createBackup = (place: Place, allPartitions = false): Action => ({
  offered: mayChange('administer'),
  verb: 'Back up now',
  title: `Create a backup${allPartitions ? ' of all partitions' : ''}${directoryOf(place)}`,
  text: 'The broker stays online while it copies and verifies its data. The backup continues if you close this page.',
  fields: [{ name: 'label', label: 'Label', hint: 'Optional' }],
  line: ({ label }) => command('backup create', [], { ...optionsOf(place), label }),
  async run({ values: { label }, report }) {
    // A browser has six connections for all tabs, so a hidden one gives its own back.
    const watching = new AbortController();
    document.addEventListener('visibilitychange', () => watching.abort(), { signal: watching.signal });
    let made: Backup | undefined;
    try {
      for await (const { progress, backup } of stream(
        'AdminService/CreateBackup',
        { ...place, label, ...(allPartitions && { allPartitions, partition: 0 }) },
        watching.signal,
      )) {
        made = backup;
        report(progress?.verifying ? 'Verifying…' : `Copied ${size(progress?.copiedBytes)}`);
      }
    } catch (error) {
      if (!watching.signal.aborted) throw error;
    } finally {
      watching.abort();
    }
    return {
      text: made
        ? `Created backup ${nameOf(place, made.backupId)}.`
        : 'The backup will be listed here when it is complete.',
    };
  },
});

export const verifyBackup = (place: Place, { backupId = 0, broker }: Backup): Action => ({
  offered: may('administer'),
  verb: 'Verify',
  title: `Verify backup ${nameOf(place, backupId)}`,
  text: 'The broker reads every file in the backup and verifies its checksum.',
  line: () => command('backup verify', [String(backupId)], { ...optionsOf(place), on: broker }),
  async run() {
    await call('AdminService/VerifyBackup', { ...place, backupId, broker });
    return { text: `Backup ${nameOf(place, backupId)} is intact.` };
  },
});

export const deleteBackup = (place: Place, { backupId = 0, broker }: Backup): Action => ({
  offered: mayChange('administer'),
  verb: 'Delete',
  title: `Delete backup ${nameOf(place, backupId)}`,
  text: 'The backup is permanently deleted, including files that no other backup needs.',
  danger: true,
  typed: String(backupId),
  concerns: () => 'Tasks in the running broker are not affected.',
  line: () => command('backup delete', [String(backupId)], { ...optionsOf(place), on: broker }),
  async run() {
    await call('AdminService/DeleteBackup', { ...place, backupId, broker });
    return { text: `Deleted backup ${nameOf(place, backupId)}.` };
  },
});
