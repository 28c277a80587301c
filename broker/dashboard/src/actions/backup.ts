import { call, stream } from '../api/connect';
import type { Backup } from '../gen/api';
import { may, mayChange } from '../state/session';
import { command } from '../text/command';
import { size } from '../text/format';
import type { Action } from './action';

export const createBackup = (folder: string | undefined): Action => ({
  offered: mayChange('administer'),
  verb: 'Back up now',
  title: 'Make a backup',
  text: 'The broker copies its data while it works, and reads the copy again. It goes on if this page is closed.',
  fields: [{ name: 'label', label: 'Label', hint: 'kept with the backup' }],
  line: ({ label }) => command('backup create', [], { folder, label }),
  async run({ values: { label }, report }) {
    // A browser has six connections for all tabs, so a hidden one gives its own back.
    const watching = new AbortController();
    document.addEventListener('visibilitychange', () => watching.abort(), { signal: watching.signal });
    let made: Backup | undefined;
    try {
      for await (const { progress, backup } of stream(
        'AdminService/CreateBackup',
        { folder, label },
        watching.signal,
      )) {
        made = backup;
        report(progress?.verifying ? 'Reading the copy again' : `Copied ${size(progress?.copiedBytes)}`);
      }
    } catch (error) {
      if (!watching.signal.aborted) throw error;
    } finally {
      watching.abort();
    }
    return { text: made ? `Made backup ${made.backupId ?? ''}.` : 'The backup is listed here when it is done.' };
  },
});

export const verifyBackup = (folder: string | undefined, { backupId = 0 }: Backup): Action => ({
  offered: may('administer'),
  verb: 'Verify',
  title: `Verify backup ${backupId}`,
  text: 'The broker reads all of its files and compares their checksums.',
  line: () => command('backup verify', [String(backupId)], { folder }),
  async run() {
    await call('AdminService/VerifyBackup', { folder, backupId });
    return { text: `Backup ${backupId} is whole.` };
  },
});

export const deleteBackup = (folder: string | undefined, { backupId = 0 }: Backup): Action => ({
  offered: mayChange('administer'),
  verb: 'Delete',
  title: `Delete backup ${backupId}`,
  text: 'It is deleted for good, with the files that no other backup needs.',
  danger: true,
  typed: String(backupId),
  concerns: () => 'No task of the running broker is touched.',
  line: () => command('backup delete', [String(backupId)], { folder }),
  async run() {
    await call('AdminService/DeleteBackup', { folder, backupId });
    return { text: `Deleted backup ${backupId}.` };
  },
});
