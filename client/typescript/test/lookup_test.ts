// Lookup by unique key, and step values. The shared rules are in tests/languages/cases/lookup.yaml.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client, defineTask, Worker } from '../src/index';
import { TestBroker, TestQueue } from '../src/testing';
import { after, before } from './file_hooks';

let broker: TestBroker;
let client: Client;

before(async () => {
  broker = await TestBroker.start();
  client = new Client({ endpoint: broker.endpoint });
});
after(async () => {
  await client.close();
  await broker.close();
});

const double = defineTask<{ n: number }, number>('orders', 'double');
const uniqueKey = 'order-1';
const order = { queue: 'orders', uniqueKey };

async function checkTypedLookup(client: Client): Promise<void> {
  for (const n of [1, 2]) {
    const task = await client.enqueue(double.with({ n }, { uniqueKey, keepInput: true }));
    const result: number = await client.result(double, { uniqueKey });
    assert.equal(result, 2 * n);
    assert.equal(await client.result(double, task), result);
    assert.equal(await client.result(order, { timeout: '1m' }), result);
    assert.equal((await client.get(order)).id, task.id);
  }
  await assert.rejects(client.result(defineTask('orders', 'other'), { uniqueKey }), { code: 'NOT_FOUND' });
  await assert.rejects(client.result(double, { queue: 'other', uniqueKey }), { code: 'NOT_FOUND' });
}

const invoice = defineTask<undefined, string>('orders', 'invoice');

function handleInvoices(worker: Worker): Worker {
  return worker.handle(invoice, (_, task) => {
    task.enqueue(double.with({ n: 1 }, { uniqueKey: 'inherited' }));
    task.enqueue(double.with({ n: 1 }, { uniqueKey: 'own', group: 'other', tags: ['own'] }));
    return task.group;
  });
}

async function checkTypesAndGroups(client: Client): Promise<void> {
  const key = { queue: 'orders', uniqueKey: 'k' };
  const doubled = await client.enqueue(double.with({ n: 3 }, { uniqueKey: 'k' }));
  for (const group of ['', 'acme']) {
    const { id } = await client.enqueue(invoice.with(undefined, { uniqueKey: 'k', group, tags: ['t'] }));
    assert.equal(await client.result(invoice, { uniqueKey: 'k', group }), group);
    assert.equal((await client.get({ ...key, type: 'invoice', group })).id, id);
  }
  assert.equal(await client.result(double, { uniqueKey: 'k' }), 6);
  await assert.rejects(client.result(invoice, { uniqueKey: 'k' }), { code: 'FAILED_PRECONDITION' });
  await assert.rejects(client.result(invoice, doubled.id), { code: 'FAILED_PRECONDITION' });
  assert.deepEqual((await client.get({ ...key, uniqueKey: 'inherited', group: 'acme' })).spec.tags, ['t']);
  assert.deepEqual((await client.get({ ...key, uniqueKey: 'own', group: 'other' })).spec.tags, ['own']);
}

test('TestQueue finds tasks by key', async () => {
  const queue = new TestQueue({ worker: handleInvoices(new Worker()).handle(double, ({ n }) => 2 * n), inline: true });
  await checkTypedLookup(queue.client);
  await checkTypesAndGroups(queue.client);
  await queue.close();
});

test('results and complete step values are decoded', async (t) => {
  const worker = handleInvoices(new Worker({ endpoint: broker.endpoint })).handle(double, async ({ n }, task) => {
    await task.step.run('large', () => 'x'.repeat(20_000));
    return task.step.run('double', () => 2 * n);
  });
  await worker.start();
  t.after(() => worker.stop());
  await checkTypedLookup(client);
  await checkTypesAndGroups(client);
  const { steps } = await client.getWorkflow(order, { includeValues: true });
  assert.throws(() => steps[0]!.value!.decode(), { code: 'FAILED_PRECONDITION' });
  assert.equal(steps[1]!.value!.decode(), 4);
});

test('calls that need an ID resolve a key first', async () => {
  const key = { queue: 'idle', uniqueKey };
  const task = await client.enqueue('idle', 'work', 1, { uniqueKey, delay: '1h', keepInput: true });
  await client.update(key, { priority: 9 });
  await client.retry(key);
  const { state, priority } = await client.get(task);
  assert.deepEqual([state, priority, (await client.log(key)).lines], ['available', 9, []]);
  await client.cancel(key);
  await client.rerun(key);
  assert.equal((await client.delete(key)).deleted, 2);
});

test('every call by key takes a type and a group', async () => {
  const enqueue = (type: string, group: string) => client.enqueue('shared', type, 1, { uniqueKey, group });
  const [task, ...others] = await Promise.all([enqueue('a', 'x'), enqueue('a', 'y'), enqueue('b', 'x')]);
  const key = { queue: 'shared', uniqueKey, type: 'a', group: 'x' };
  assert.equal((await client.explain(key)).taskId, task.id);
  assert.equal(await client.signal(key, 'go'), task.id);
  assert.ok(await client.cancel(key));
  assert.equal((await client.watch(key).next()).value?.id, task.id);
  assert.equal((await client.stream(key).next()).value?.kind, 'end');
  for (const dryRun of [true, false]) assert.equal((await client.delete(key, { dryRun })).deleted, 1);
  for (const other of others) assert.equal((await client.get(other)).state, 'available');
});

test('a missing key does not select the whole queue', async () => {
  const filter = { queue: 'orders', uniqueKey: undefined };
  await assert.rejects(async () => await client.list(filter), { field: 'filter.uniqueKey' });
  await assert.rejects(client.bulk.start({ action: 'delete', filter }), { field: 'filter.uniqueKey' });
});
