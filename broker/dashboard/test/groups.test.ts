import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkView, openTab, startBroker } from './support/browser';

test("a queue's page lists the backlog of its groups, and links to their tasks in all queues", async (t) => {
  const broker = await startBroker(t);
  const group = 'acme & sons';
  await broker.enqueue({ queue: 'reports', type: 'report', group: 'early' });
  const ids = await broker.enqueueMany(3, () => ({ queue: 'reports', type: 'report', group }));
  await broker.enqueueMany(2, () => ({ queue: 'reports', type: 'report' }));
  ids.push(await broker.enqueue({ queue: 'mail', type: 'send', group }));
  const tab = await openTab(t, broker.url);
  await tab.open('queues/reports');
  const card = tab.region('Backlog by group');
  await card.waitFor();
  const column = (title: string) => card.locator(`td[data-title="${title}"]`).allTextContents();
  assert.deepEqual(await column('Group'), [group, 'No group', 'early']);
  assert.deepEqual(await column('Available'), ['3', '2', '1']);
  await checkView(tab, 'groups');

  await tab.link(group, card).click();
  await tab.region('Matching tasks').waitFor();
  await tab.rows(4);
  assert.deepEqual(await tab.page.locator('tbody a.id').allTextContents(), ids.toReversed());
});
