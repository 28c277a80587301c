// The overview of a real cluster, as deploy/cluster starts it.
import { test } from 'node:test';
import { openTab } from './support/browser';
import { Cluster } from './support/cluster';

test('the overview shows etcd members, notices and settings that differ', async (t) => {
  const cluster = new Cluster(t);
  const patient = { PENSTOCK_CLUSTER__FAILOVER_AFTER: '30s' };
  const started = cluster.start([], patient);
  const [, leader, port] = /^(\w) +leads .*127\.0\.0\.1:(\d+)/m.exec(started)!;
  const follower = leader === 'c' ? 'b' : 'c';
  cluster.run(['kill', follower, 'etcd-c']);
  cluster.run(['start', follower], { ...patient, PENSTOCK_LIMITS__PAYLOAD: '2KiB' });

  const tab = await openTab(t, `http://127.0.0.1:${Number(port) + 3}/`);
  await tab.open('');
  await tab.see(/member etcd-c at \S+ is unavailable/, tab.region('Health'));
  await tab.see('on loopback addresses', tab.region('Cluster'));
  await tab.see('healthy', tab.row('etcd-a'));
  await tab.see('Connection refused', tab.row('etcd-c'));
  await tab.see(`${follower}: 2 KiB`, tab.row('limits.payload'));
  await tab.isUsable();
});
