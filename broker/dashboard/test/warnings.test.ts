import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openTab, startBroker } from './support/browser';

test('a warning leads from the overview to its queue, where it can be ignored', async (t) => {
  const broker = await startBroker(t);
  const queue = { name: 'orders', settings: { maxStoredBytes: '1048576' } };
  await broker.call('AdminService/CreateQueue', { queue });
  const task = { queue: 'orders', type: 'order.ship', payloadText: 'x'.repeat(600_000) };
  await broker.enqueue(task);
  await assert.rejects(broker.enqueue(task), /max_stored_bytes/);

  const tab = await openTab(t, broker.url);
  await tab.open('');
  await tab.see('tasks were rejected because the queue reached', tab.region('Health'));
  await tab.region('Health').getByRole('link', { name: 'orders' }).last().click();
  await tab.see('stored-bytes-limit', tab.region('Warnings'));
  await tab.isUsable();
  await tab.button('Ignore').click();
  await tab.confirm();
  await tab.region('Warnings').waitFor({ state: 'detached' });
  assert.deepEqual((await broker.queue('orders')).ignoredWarnings, ['stored-bytes-limit']);
});
