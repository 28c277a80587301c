import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bothWays } from '../support/both_ways';
import { Broker } from '../support/broker';
import { openTab } from '../support/browser';

const report = (key: string) => ({ queue: 'q', type: 'report', cache: { key, ttl: '3600s' } });

bothWays('cache hits are shown, and results are invalidated', async (broker, tab, act) => {
  const key = `-it's "$HOME"`;
  await broker.worker('w', ['q'], { report: 'true' });
  const first = await broker.enqueue(report(key));
  const other = await broker.enqueue(report('other'));
  await broker.reaches('completed', first, other);
  assert.equal(await broker.enqueue(report(key)), first);
  await tab.open('queues/q');
  await tab.see('33.3%', tab.region('Result cache'));
  await tab.isUsable();
  await act('Invalidate cache', { fill: { 'Cache key': key } });
  assert.notEqual(await broker.enqueue(report(key)), first);
  assert.equal(await broker.enqueue(report('other')), other);
  await act('Invalidate cache', { fill: { Scope: 'all keys' } });
  assert.notEqual(await broker.enqueue(report('other')), other);
});

bothWays("a task's default cache key is shown and invalidated", async (broker, tab, act) => {
  const { result } = await broker.call('TaskService/Enqueue', { task: report('') });
  const taskId = result!.taskId!;
  await tab.page.setViewportSize({ width: 360, height: 740 });
  await tab.open(`tasks/${taskId}`);
  await tab.see(result!.cache!.key!, tab.region('Result cache'));
  await tab.isUsable();
  await act('Invalidate cache');
  const { cache } = await broker.call('TaskService/ExplainTask', { taskId });
  await tab.see(cache!, tab.region('Result cache'));
  assert.notEqual(await broker.enqueue(report('')), taskId);
});

test('a reader sees no cache key and cannot invalidate', async (t) => {
  const broker = new Broker({ rules: ['{who: [ann], queues: [q], rights: [read]}'] });
  t.after(() => broker.close());
  const token = broker.token('ann');
  await broker.start();
  const id = await broker.enqueue(report('secret'));
  const tab = await openTab(t, broker.url);
  await tab.open('');
  await tab.signIn(token);
  for (const address of ['queues/q', `tasks/${id}`]) {
    await tab.open(address);
    assert.doesNotMatch(await tab.region('Result cache').innerText(), /secret|Invalidate cache/);
  }
});
