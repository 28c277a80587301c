import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { checkView, openTab, startBroker } from './support/browser';

test('the Backups page acts on the directory that it shows, and marks a corrupt backup', async (t) => {
  const broker = await startBroker(t, { options: ['--backup.dir', 'backups'] });
  await broker.paste('penstock backup create --label routine; penstock backup create --folder pre --label upgrade');
  const tab = await openTab(t, broker.url);
  const directory = tab.page.getByLabel('Directory');
  await tab.open('backups');
  await directory.fill('pre');
  await directory.press('Enter');
  await tab.row('upgrade').waitFor();

  writeFileSync(join(broker.folder, 'backups/pre/rocksdb/private/1/CURRENT'), 'MANIFEST-999999\n');
  await tab.button('Verify').click();
  await tab.see('Verify backup 1 in pre', tab.dialog);
  await tab.button('Verify', tab.dialog).click();
  await tab.see('is corrupt', tab.dialog.getByRole('alert'));
  await tab.button('Close', tab.dialog).click();
  await tab.see('corrupt', tab.row('upgrade'));
  await checkView(tab, 'backups');

  await tab.link('Backups', tab.page.getByRole('navigation')).click();
  await tab.row('routine').waitFor();
  assert.equal(await directory.inputValue(), '');
  assert.equal(await tab.row('corrupt').count(), 0);
});
