// Deleting completed tasks, and the limits on stored bytes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskSpec } from '../../src/gen/api';
import { bothWays } from '../support/both_ways';
import { Broker } from '../support/broker';
import { checkView, openTab, startBroker } from '../support/browser';

async function storedIds(broker: Broker, queue?: string) {
  const { tasks = [] } = await broker.call('TaskService/SearchTasks', { filter: { queue } });
  return tasks.map(({ taskId }) => taskId);
}

async function complete(broker: Broker, spec: TaskSpec): Promise<string> {
  const id = await broker.enqueue({ queue: 'orders', ...spec });
  await broker.reaches('completed', id);
  return id;
}

const order = (key: string, childQueue: string): TaskSpec => ({
  ...{ uniqueKey: { key }, group: 'acme', tags: ['customer:42'], payloadJson: [1, 2] },
  workflow: { name: 'order', steps: [{ name: 'pack', forEach: '$input', task: { queue: childQueue, type: 't' } }] },
});

bothWays('a bulk deletion includes completed tasks only on request', async (broker, tab, act) => {
  await broker.worker('w', ['orders'], { t: 'true' });
  const other = await complete(broker, { type: 't', uniqueKey: { key: 'order-2' } });
  const task = { queue: 'orders', type: 't', uniqueKey: { key: 'order-1' } };
  const completed = await complete(broker, task);
  await broker.enqueue({ ...task, delay: '86400s' });
  await tab.open('tasks?queue=orders&unique-key=order-1');
  await act('Delete all', { says: '1 task will be deleted', typed: 'orders' });
  assert.deepEqual(await storedIds(broker), [completed, other]);
  await tab.open('tasks?queue=orders&unique-key=order-1&state=completed');
  await act('Delete all', { says: '1 task will be deleted', typed: 'orders' });
  assert.deepEqual(await storedIds(broker), [other]);
});

test('each deletion previews the children that it deletes and the tasks that stay', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('w', ['orders', 'packing'], { t: 'cat', slow: broker.gate('never').wait });
  const single = await complete(broker, order('order-2001', 'packing'));
  const selected = await complete(broker, order('order-2002', 'packing'));
  await complete(broker, order('order-2003', 'packing'));
  const running = await broker.enqueue({ queue: 'orders', type: 'slow', tags: ['customer:42'] });
  await broker.reaches('running', running);
  const tab = await openTab(t, broker.url);
  await tab.open('search/customer:42');
  await checkView(tab, 'search');
  const previews = async (children: number) => {
    await tab.see('includes 2 child or event tasks', tab.dialog);
    assert.equal((await storedIds(broker, 'packing')).length, children);
  };

  await tab.open(`tasks/${single}`);
  await tab.link('View children').click();
  await tab.see('2 tasks, newest first');
  await tab.page.goBack();
  await tab.button('Delete').click();
  await previews(6);
  await checkView(tab, 'delete-task');
  await tab.confirm();
  await tab.see('included 2 child or event tasks');

  await tab.open('tasks?tag=customer:42');
  await tab.page.getByLabel(`Select ${selected}`).check();
  await tab.button('Delete selected').click();
  await previews(4);
  await tab.fill({ 'To confirm': 'orders' });
  await tab.confirm();

  await tab.button('Delete all').click();
  await tab.see('0 tasks will be deleted');
  await tab.button('Include completed tasks', tab.dialog).click();
  await previews(2);
  await tab.see('Running tasks are not deleted', tab.dialog.locator('.note.warn'));
  await checkView(tab, 'delete-all');
  await tab.fill({ 'To confirm': 'delete' });
  await tab.confirm();
  assert.deepEqual(await storedIds(broker), [running]);
  await tab.open('bulk');
  await tab.see('2 child or event tasks');
  await checkView(tab, 'bulk-jobs');
});

test('a purge of finished tasks does not report children as skipped', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('w', ['orders'], { t: 'cat' });
  await complete(broker, order('order-2001', 'orders'));
  const tab = await openTab(t, broker.url);
  await tab.open('queues/orders');
  await tab.button('Purge').click();
  await tab.button('Include finished tasks', tab.dialog).click();
  await tab.see('3 tasks will be deleted');
  const late = await complete(broker, { type: 't' });
  await tab.fill({ 'To confirm': 'orders' });
  await tab.confirm();
  assert.doesNotMatch(await tab.page.locator('.toast').innerText(), /Skipped/);
  assert.deepEqual(await storedIds(broker), [late]);
});

bothWays('stored bytes are shown and limited', async (broker, tab, act) => {
  await broker.worker('w', ['orders'], { t: 'head -c 204800 /dev/zero' });
  await complete(broker, { type: 't' });
  await tab.open('queues');
  await tab.see('200 KiB', tab.row('orders'));
  await tab.open('queues/orders');
  const limits = async () => {
    const { maxStoredBytes, maxRetention } = (await broker.queue('orders')).settings!;
    return [maxStoredBytes, maxRetention];
  };
  await act('Edit', { fill: { 'Max stored bytes': '100 KiB', 'Max retention': '7d' } });
  assert.deepEqual(await limits(), ['102400', '604800s']);
  await tab.see('200 KiB of 100 KiB', tab.region('Totals'));
  await tab.see('max_stored_bytes of 100', tab.region('Issues'));
  await checkView(tab, 'stored-bytes');
  await act('Edit', { fill: { 'Max stored bytes': '0', 'Max retention': '0' } });
  assert.deepEqual(await limits(), [undefined, undefined]);
});

test('a deletion across queues names those that the user may not delete in', async (t) => {
  const broker = new Broker({
    rules: ['{who: [ann], queues: [mail], rights: [read]}', '{who: [ann], queues: [orders], rights: [administer]}'],
  });
  t.after(() => broker.close());
  const token = broker.token('ann');
  await (await broker.start()).worker('w', ['orders', 'mail'], { t: 'true' });
  for (const queue of ['orders', 'mail']) await complete(broker, { queue, type: 't', uniqueKey: { key: 'order-1' } });
  const tab = await openTab(t, broker.url);
  await tab.open('tasks?unique-key=order-1&state=completed');
  await tab.signIn(token);
  await tab.rows(2);
  await tab.button('Delete all').click();
  for (const text of ['1 task will be deleted', 'lack permission: mail']) await tab.see(text, tab.dialog);
});
