// Lookup by unique key, and step values. The shared rules are in tests/languages/cases/lookup.yaml.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Client, defineTask, Worker } from '../src/index';
import { TestBroker, TestQueue } from '../src/testing';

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
    const task = await client.enqueue(double.with({ n }, { uniqueKey }));
    const result: number = await client.result(double, { uniqueKey });
    assert.equal(result, 2 * n);
    assert.equal(await client.result(double, task), result);
    assert.equal(await client.result(order, { timeout: '1m' }), result);
    assert.equal((await client.get(order)).id, task.id);
  }
  await assert.rejects(client.result(defineTask('orders', 'other'), { uniqueKey }), { field: 'uniqueKey' });
  await assert.rejects(client.result(double, { queue: 'other', uniqueKey }), { code: 'NOT_FOUND' });
}

test('TestQueue finds tasks by key', async () => {
  const queue = new TestQueue({ worker: new Worker().handle(double, ({ n }) => 2 * n), inline: true });
  await checkTypedLookup(queue.client);
  await queue.close();
});

test('results and complete step values are decoded', async (t) => {
  const worker = new Worker({ endpoint: broker.endpoint }).handle(double, async ({ n }, task) => {
    await task.step.run('large', () => 'x'.repeat(20_000));
    return task.step.run('double', () => 2 * n);
  });
  await worker.start();
  t.after(() => worker.stop());
  await checkTypedLookup(client);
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

test('a missing key does not select the whole queue', async () => {
  const filter = { queue: 'orders', uniqueKey: undefined };
  await assert.rejects(async () => await client.list(filter), { field: 'filter.uniqueKey' });
  await assert.rejects(client.bulk.start({ action: 'delete', filter }), { field: 'filter.uniqueKey' });
});
