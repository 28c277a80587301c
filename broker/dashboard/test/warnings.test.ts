import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openTab, startBroker } from './support/browser';

test('a warning leads from the overview to its queue, where it can be ignored', async (t) => {
  const broker = await startBroker(t);
  const taskId = await broker.enqueue({ queue: 'orders', type: 'order.ship' });
  await broker.call('WorkflowService/SignalTask', { taskId, name: 'approved' });
  const { deliveries } = await broker.call('WorkerService/Lease', { queues: ['orders'], durableSteps: true });
  const outcome = { taskId, fencingToken: deliveries![0]!.fencingToken!, completed: {} };
  await broker.call('WorkerService/Finish', { queue: 'orders', outcomes: [outcome] });

  const tab = await openTab(t, broker.url);
  await tab.open('');
  await tab.see('without reading the signal approved', tab.region('Health'));
  await tab.region('Health').getByRole('link', { name: 'orders' }).click();
  await tab.see('unread-signals', tab.region('Warnings'));
  await tab.isUsable();
  await tab.button('Ignore').click();
  await tab.confirm();
  await tab.region('Warnings').waitFor({ state: 'detached' });
  assert.deepEqual((await broker.queue('orders')).ignoredWarnings, ['unread-signals']);
});
