// A real cluster with two partitions, as deploy/cluster starts it.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { bin, environment } from './support/broker';
import { openTab } from './support/browser';
import { Cluster } from './support/cluster';

test('the task list spans all partitions, and so does a backup', async (t) => {
  const cluster = new Cluster(t);
  const started = cluster.start(['--partition', 'mail.*'], {
    PENSTOCK_BACKUP__DIR: join(cluster.directory, 'backups'),
  });
  const [, endpoints, port] = /PENSTOCK_ENDPOINT=(127\.0\.0\.1:(\d+)\S+)/.exec(started)!;
  const tab = await openTab(t, `http://127.0.0.1:${Number(port) + 3}/`);

  await tab.open('');
  await tab.see(/Partition 1 \(mail\.\*\): .*leads/);
  const ids = ['mail.eu', 'other', 'mail.eu'].map((queue) =>
    execFileSync(join(bin, 'penstock'), ['--broker', endpoints!, 'enqueue', queue, 't'], {
      env: environment,
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim(),
  );
  await tab.open('tasks');
  await tab.see('available 3');
  assert.deepEqual(await tab.page.locator('tbody .id').allTextContents(), ids.toReversed());
  await tab.button('Delete all').click();
  await tab.see('2 in mail.eu, 1 in other');
  await tab.fill({ 'To confirm': 'delete' });
  await tab.confirm();
  await tab.see('No matching tasks');

  await tab.open('backups');
  const [others, mail] = [tab.region('Partition 0: all other queues'), tab.region('Partition 1: mail.*')];
  await tab.button('Back up now').click();
  await tab.fill({ Label: 'by the button' });
  await tab.confirm();
  await tab.see('by the button', mail);
  await tab.see('by the button', others);

  await tab.button('Back up now').click();
  await tab.fill({ Label: 'by-the-line' });
  const [, ...words] = (await tab.dialog.locator('code').textContent())!.split(' ');
  await tab.button('Close', tab.dialog).click();
  execFileSync(join(bin, 'penstock'), ['--broker', endpoints!, ...words], { env: environment, stdio: 'pipe' });
  await tab.page.keyboard.press('r');
  await tab.see('by-the-line', others);
  await tab.isUsable();

  await tab.button('Verify', others).click();
  await tab.confirm();
  await tab.button('Delete', mail.getByRole('row').filter({ hasText: 'by the button' })).click();
  await tab.see('Delete backup 1 of partition 1', tab.dialog);
  await tab.fill({ 'To confirm': '1' });
  await tab.confirm();
  await mail.getByText('by the button').waitFor({ state: 'detached' });
  await tab.see('by the button', others);
});
