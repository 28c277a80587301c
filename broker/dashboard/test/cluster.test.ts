// The overview of a real cluster, as deploy/cluster starts it.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { bin, environment } from './support/broker';
import { openTab } from './support/browser';

test('the overview shows etcd members, notices and settings that differ', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'penstock-dashboard-'));
  const env = { ...environment, PENSTOCK_DISK__WATERMARK: '0', PENSTOCK_CLUSTER__FAILOVER_AFTER: '30s' };
  const cluster = (words: string[], settings = {}) =>
    execFileSync('../../deploy/cluster', [...words, '--dir', join(directory, 'cluster')], {
      env: { ...env, ...settings },
      encoding: 'utf8',
    });
  t.after(() => {
    cluster(['stop']);
    rmSync(directory, { recursive: true });
  });
  const started = cluster(['start', '--port', '0', '--bin', bin]);
  const [, leader, port] = /^(\w) +leads .*127\.0\.0\.1:(\d+)/m.exec(started)!;
  const follower = leader === 'c' ? 'b' : 'c';
  cluster(['kill', follower, 'etcd-c']);
  cluster(['start', follower], { PENSTOCK_LIMITS__PAYLOAD: '2KiB' });

  const tab = await openTab(t, `http://127.0.0.1:${Number(port) + 3}/`);
  await tab.open('');
  await tab.see(/member etcd-c at \S+ is unavailable/, tab.region('Health'));
  await tab.see('on loopback addresses', tab.region('Cluster'));
  await tab.see('healthy', tab.row('etcd-a'));
  await tab.see('Connection refused', tab.row('etcd-c'));
  await tab.see(`${follower}: 2 KiB`, tab.row('limits.payload'));
  await tab.isUsable();
});
