// Finding finished tasks by the application's identifiers, and deleting them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openTab, startBroker } from './support/browser';

test('the search box finds a completed task by key or tag, and the task can be deleted', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('w', ['orders'], { ship: 'true' });
  // The first key has the form of a task ID, and the second contains it.
  const key = '4006381333931';
  const tag = 'a/b & c?';
  const ids = await broker.enqueueMany(2, (index) => ({
    ...{ queue: 'orders', type: 'ship', key: 'cart-7', group: 'acme', tags: [tag] },
    uniqueKey: { key: key + '-2'.repeat(index) },
  }));
  await broker.reaches('completed', ...ids);
  const [id, other] = ids as [string, string];
  const tab = await openTab(t, broker.url);
  await tab.open('tasks');
  for (const text of [`unique key ${key}`, 'FIFO key cart-7', 'group acme', `tag ${tag}`])
    await tab.see(text, tab.row(id));

  const search = async (text: string) => {
    await tab.page.locator('#jump').fill(text);
    await tab.page.keyboard.press('Enter');
    await tab.see(`Results for "${text}"`);
  };
  await search('ord');
  await tab.link('orders', tab.region('Queues')).waitFor();
  const tagged = await broker.enqueue({ queue: 'other', type: 't', tags: ['orders'] });
  await search('orders');
  await tab.see(tagged, tab.region('Tasks with this tag'));
  await search(tag);
  for (const each of ids) await tab.see(each, tab.region('Tasks with this tag'));
  await search(key);
  await tab.see(id, tab.region('Tasks with this unique key'));
  await tab.see('No retained task has this tag');
  await tab.rows(1);
  assert.ok(tab.calls.every(({ request }) => !JSON.stringify(request).includes('"text"')));

  await tab.link('Search all fields').click();
  await tab.rows(2);
  await tab.link('View its tasks').click();
  await tab.rows(1);
  assert.equal(await broker.paste(`${await tab.page.locator('.copyable code').textContent()} -o name`), `${id}\n`);

  await tab.link(id).click();
  for (const text of [key, 'cart-7', 'acme', tag]) await tab.link(text, tab.region('Details')).waitFor();
  await tab.button('Delete').click();
  await tab.confirm();
  await assert.rejects(broker.task(id), /not_found/);
  await broker.task(other);
});

test('the search box finds a task by its outbox uid or a unique key of that form, and why a row has none', async (t) => {
  const broker = await startBroker(t);
  const uid = '01900000-0000-7000-8000-000000000001';
  const key = '01900000-0000-7000-8000-000000000002';
  const task = { queue: 'orders', type: 'ship' };
  const { results } = await broker.call('SourceService/AdvanceCursor', {
    queue: 'orders',
    name: 'outbox',
    tasks: [task],
    uids: [uid],
  });
  const keyed = await broker.enqueue({ ...task, uniqueKey: { key } });
  const tab = await openTab(t, broker.url);
  await tab.open('tasks');
  const search = async (text: string) => {
    await tab.page.locator('#jump').fill(text);
    await tab.page.keyboard.press('Enter');
  };
  await search(uid);
  await tab.page.getByRole('heading', { name: results![0]!.taskId }).waitFor();
  await search(key);
  await tab.see(keyed, tab.region('Tasks with this unique key'));
  const rejected = '01900000-0000-7000-8000-000000000003';
  await broker.call('SourceService/RejectRows', { rows: [{ uid: rejected, queue: 'orders', reason: 'bad options' }] });
  await search(rejected);
  await tab.page.getByRole('heading', { name: rejected }).waitFor();
  await tab.link('see why it has no task').click();
  await tab.see(/bad options/);
});

test('a superseded task links to the newer one, and offers no redrive', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('w', ['contacts'], { sync: 'false' });
  const task = { queue: 'contacts', type: 'sync', uniqueKey: { key: 'ann' }, retryPolicy: { maxAttempts: 1 } };
  const old = await broker.enqueue(task);
  await broker.reaches('dead', old);
  const newer = await broker.enqueue(task);
  await broker.reaches('dead', newer);
  const tab = await openTab(t, broker.url);
  await tab.open(`tasks/${old}`);
  await tab.see('Superseded by', tab.region('Details'));
  assert.equal(await tab.button('Redrive').count(), 0);
  await tab.link(newer, tab.region('Details')).click();
  await tab.button('Redrive').waitFor();
});
