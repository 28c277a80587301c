// Charts, tiles and the task types page.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { scaleFor } from '../src/rules/scale';
import { latency, percent, rate } from '../src/text/format';
import { openTab, startBroker } from './support/browser';

test('small values are not rounded to zero', () => {
  assert.deepEqual([0, 2.5, 1 / 20, 1 / 1800, 1 / 604_800].map(rate), ['0/s', '2.5/s', '3/min', '2/h', '0.1/day']);
  assert.deepEqual([0, 1e-6, 0.25].map(percent), ['0%', '<0.1%', '25%']);
  assert.deepEqual([0, 12e-6, 0.25].map(latency), ['0s', '12µs', '250ms']);
});

test('a burst does not flatten the rest of a chart', () => {
  assert.ok(scaleFor([0, 2, 3, 2, 50_000], []).height(2) > 0.15);
  assert.equal(scaleFor([0, 2, 5, 10], []).height(5), 0.5);
  assert.equal(scaleFor([], [10]).height(0), 0);
});

test('statistics are shown by task type, and downtime is a gap', async (t) => {
  const broker = await startBroker(t);
  const long = 'x'.repeat(120);
  await broker.worker('w', ['mail', long], { send: 'grep -q ok', [long]: 'true' });
  const task = { queue: 'mail', type: 'send', retryPolicy: { maxAttempts: 1 } };
  await broker.enqueueMany(4, (at) => ({ ...task, payloadText: at ? 'ok' : 'bad' }));
  await broker.reaches('completed', await broker.enqueue({ queue: long, type: long }));
  await broker.has('mail', { completedTotal: 3, dead: 1 });

  const tab = await openTab(t, broker.url, { viewport: { width: 360, height: 740 } });
  await tab.open('queues/mail');
  await tab.link('3 completed').waitFor();
  await tab.link('By task type').click();
  await tab.see('25%', tab.row('send'));
  await tab.rows(1);
  await tab.page.getByLabel('Queue', { exact: true }).selectOption('');
  await tab.rows(2);
  await tab.isUsable();
  await tab.page.setViewportSize({ width: 1280, height: 800 });
  await tab.isUsable();
  await tab.link('send').click();
  await tab.link('View tasks').waitFor();
  await tab.rows(1);

  const hour = (at: number) => new Date(at * 3_600_000).toISOString();
  const points = [0, 1, 2, 100, 101].map((at) => ({ time: hour(at), stats: { throughput: 0.05 } }));
  await tab.page.route('**/GetStats', (route) =>
    route.fulfill({ json: { startTime: hour(0), endTime: hour(168), step: '3600s', points } }),
  );
  await tab.button('7d').click();
  const line = tab.page.getByRole('img', { name: 'Throughput: peak of 3/min in the last 7d' }).locator('.line');
  assert.equal((await line.getAttribute('d'))!.replace(/[^ML]/g, ''), 'MLLML');
});
