// The leader of a real cluster dies while the dashboard waits for the result of an action.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GetQueueResponse } from '../src/gen/api';
import { until } from './support/broker';
import { openTab } from './support/browser';
import { Cluster } from './support/cluster';

test('an action that meets a failover has an unknown outcome, and takes effect once', async (t) => {
  const cluster = new Cluster(t);
  const started = cluster.start([], {});
  const [, leader = ''] = /^(\w) +leads /m.exec(started)!;
  const [, port] = new RegExp(`^[^\\W${leader}] +\\w+ .*127\\.0\\.0\\.1:(\\d+)`, 'm').exec(started)!;
  const follower = `http://127.0.0.1:${Number(port) + 3}/`;
  const post = (method: string, request: object) =>
    fetch(`${follower}penstock.v1.AdminService/${method}`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', Connection: 'close' },
      body: JSON.stringify(request),
    });
  const enqueued = () =>
    until('a leader', async () => {
      const { queue } = (await (await post('GetQueue', { name: 'mail' })).json()) as GetQueueResponse;
      return queue && (queue.stats?.enqueuedTotal ?? '0');
    });
  await until('the queue', async () => (await post('UpdateQueue', { queue: { name: 'mail' }, allowMissing: true })).ok);

  const tab = await openTab(t, follower);
  await tab.open('queues/mail');
  await tab.button('Enqueue').click();
  await tab.fill({ Type: 'send' });
  // The worst case: the task is committed, but its leader dies and the response is lost.
  await tab.page.route(
    '**/Enqueue',
    async (route) => {
      if ((await route.fetch()).ok()) cluster.run(['kill', leader]);
      await route.abort();
    },
    { times: 1 },
  );
  const enqueue = tab.button('Enqueue', tab.dialog);
  await enqueue.click();
  await tab.see('The outcome is unknown', tab.dialog.getByRole('alert'));

  // The operator retries through the election. No attempt may claim that the action has failed.
  await until('the retry to succeed', async () => {
    const answered = tab.page.waitForResponse('**/Enqueue');
    await enqueue.click();
    if ((await answered).ok()) return true;
    await tab.see('The outcome is unknown', tab.dialog.getByRole('alert'));
    return false;
  });
  await tab.see('Enqueued 1 task.');
  assert.equal(await enqueued(), '1');
  assert.throws(() => cluster.run(['status']), { stdout: new RegExp(`^not running: ${leader}`) });
});
