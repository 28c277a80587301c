// The rows that enqueueIn writes. tests/features/relay/libraries_test.py has the real drivers and the relay.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { Client, defineTask, Worker, Workflow, type OutboxRow, type TaskOptions, type Transaction } from '../src/index';
import { TestBroker, TestQueue } from '../src/testing';
import { after, before } from './file_hooks';

const receipt = defineTask<{ order: number }, string>('mail', 'mail.receipt');
const task = receipt.with({ order: 42 });
const noInsert = (): never => assert.fail('a row was inserted');
let broker: TestBroker;
let client: Client;

before(async () => {
  broker = await TestBroker.start();
  client = new Client({ endpoint: broker.endpoint });
  client.use((tasks, next) => next(tasks.map((one) => ({ ...one, group: 'tenant' }))));
});
after(async () => {
  await client.close();
  await broker.close();
});

test('a row has the task after middleware, with its options in ASCII', async () => {
  const rows: OutboxRow[] = [];
  const common = { priority: 0, headers: { note: '\0é😀' } };
  const uid = await client.enqueueIn(
    (row) => Promise.resolve(rows.push(row)),
    receipt.with({ order: 42 }, { ...common, delay: '1m' }),
  );
  const { options, ...columns } = rows[0]!;
  assert.deepEqual(columns, { uid, queue: 'mail', type: 'mail.receipt', payload: Buffer.from('{"order":42}') });
  assert.deepEqual(JSON.parse(options), { ...common, contentType: 'application/json', delay: '60s', group: 'tenant' });
  assert.match(options, /^[ -~]+$/);
});

test('an invalid task or table fails before the insert', async () => {
  const tags = Array.from({ length: 16 }, () => 'tag');
  const invalid: TaskOptions[] = [
    { cache: { ttl: '1m' } },
    { tags },
    { key: 'é'.repeat(129) },
    { priority: 10 },
    { headers: { '': 'a' } },
    { runTimeout: '31d' },
    { startWithin: '1s', expireTime: new Date() },
    { expireTime: new Date(1e12), runTime: new Date(1e12) },
    { headers: { a: 'b'.repeat(1 << 20) } },
    { workerLabels: { gpu: 'a b' } },
    { workerLabels: { '': 'a' } },
    { workerLabels: Object.fromEntries(Array.from('abcdefghi', (key) => [key, 'a'])) },
  ];
  for (const options of invalid) {
    const field = Object.keys(options)[0];
    await assert.rejects(client.enqueueIn(noInsert, receipt.with({ order: 1 }, options)), { field });
  }
  for (const table of ['', 'a"b', 'a`b', 'a.b.c', 'a\n', 'a'.repeat(57)]) {
    await assert.rejects(client.enqueueIn({ query: noInsert }, task, { table }), { field: 'table' });
  }
  await assert.rejects(client.enqueueIn(noInsert, task, { table: 'a' }), { field: 'table' });
});

test('retry policies, unique keys and the steps of a workflow are validated', async () => {
  const invalid: [string, TaskOptions][] = [
    ['retryPolicy.maxAttempts', { maxAttempts: 1001 }],
    ['retryPolicy.initialBackoff', { retryPolicy: { initialBackoff: '31d' } }],
    ['retryPolicy.maxBackoff', { retryPolicy: { initialBackoff: '2s', maxBackoff: '1s' } }],
    ['retryPolicy.multiplier', { retryPolicy: { multiplier: 0.5 } }],
    ['retryPolicy.multiplier', { retryPolicy: { multiplier: 2, backoff: 'fixed' } }],
    ['retryPolicy.jitter', { retryPolicy: { jitter: 2 } }],
    ['uniqueKey.window', { uniqueKey: { key: 'k', window: '366d' } }],
    ['uniqueKey.scope', { uniqueKey: { key: 'k', window: '1s', scope: 'waiting' } }],
  ];
  for (const [field, options] of invalid) {
    await assert.rejects(client.enqueueIn(noInsert, receipt.with({ order: 1 }, options)), { field });
  }
  const flow = new Workflow('invalid', { queue: 'mail' });
  flow.add('receipt', receipt, { order: 1 }, { workerLabels: { gpu: '' } });
  await assert.rejects(client.enqueueIn(noInsert, flow.define().with(undefined)), { field: 'workerLabels' });
});

test('options at their limits are valid', async () => {
  const rows: OutboxRow[] = [];
  const options: TaskOptions = {
    workerLabels: Object.fromEntries(Array.from('abcdefgh', (key) => [key, 'a'.repeat(64)])),
    retryPolicy: { maxAttempts: 0, initialBackoff: '1ms', maxBackoff: '1ms', multiplier: 100, backoff: 'exponential' },
    uniqueKey: { key: 'k', window: '365d' },
  };
  await client.enqueueIn((row) => Promise.resolve(rows.push(row)), receipt.with({ order: 1 }, options));
  assert.equal(rows.length, 1);
});

test('what cannot insert within the transaction is rejected', async () => {
  const pool = Object.assign(new pg.Pool(), { query: noInsert });
  const callbacks = { beginTransaction: noInsert, execute: noInsert, promise: noInsert };
  const knex = Object.assign(() => undefined, { raw: noInsert });
  const others: unknown[] = [pool, callbacks, knex, {}, undefined];
  for (const tx of others) await assert.rejects(client.enqueueIn(tx as Transaction, task), { field: 'tx' });
});

test('a query that may not have run is rejected', async () => {
  const builder = { execute: noInsert };
  for (const returned of [undefined, Promise.resolve(), null, {}, { changes: 0 }, builder, Promise.resolve(builder)]) {
    const query = (): unknown => returned;
    await assert.rejects(client.enqueueIn(query, task), { field: 'tx' });
    await assert.rejects(client.enqueueIn({ query } as Transaction, task), { field: 'tx' });
  }
});

test('a lazy query runs once', async (t) => {
  const then = t.mock.fn((resolve: (rows: unknown[]) => void) => resolve([]));
  await client.enqueueIn(() => ({ then, execute: noInsert }), task);
  await client.enqueueIn(() => ({ changes: 1 }), task);
  assert.equal(then.mock.callCount(), 1);
});

test('a connection that would commit the row by itself is rejected before the insert', async () => {
  const idle = { query: noInsert, getTransactionStatus: () => 'I' };
  await assert.rejects(client.enqueueIn(idle, task), /no open transaction.*BEGIN/);
  const inserted: number[] = [];
  const mysql = (serverStatus: number): Transaction => ({
    beginTransaction: noInsert,
    execute: (sql) => {
      if (sql.startsWith('INSERT')) inserted.push(serverStatus);
      return Promise.resolve([{ serverStatus }]);
    },
  });
  const [withoutAutocommit, autocommit, inTransaction] = [0, 2, 3];
  await assert.rejects(client.enqueueIn(mysql(autocommit), task), /no open transaction/);
  for (const status of [withoutAutocommit, inTransaction]) await client.enqueueIn(mysql(status), task);
  assert.deepEqual(inserted, [withoutAutocommit, inTransaction]);
});

test("the table is quoted, and the driver's error is passed on", async () => {
  const query = (sql: string): Promise<never> => Promise.reject(new RangeError(sql));
  await assert.rejects(client.enqueueIn({ query }, task, { table: 'Shop.order' }), /^RangeError: .* "Shop"\."order" /);
});

test('a test queue replaces the table', async (t) => {
  const queue = new TestQueue();
  t.after(() => queue.close());
  await queue.client.enqueueIn(noInsert, task);
  queue.assertEnqueued(receipt, { order: 42 });
});

test('a uid is a UUIDv7, and names its task in a test queue', async () => {
  const queue = new TestQueue({ worker: new Worker().handle(receipt, ({ order }) => `sent ${order}`), inline: true });
  const before = Date.now();
  const uid = await queue.client.enqueueIn(noInsert, task);
  assert.match(uid, /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
  assert.ok(parseInt(uid.replace('-', '').slice(0, 12), 16) >= before);
  assert.equal(await queue.client.result(receipt, uid), 'sent 42');
  const uids = await queue.client.enqueueAllIn(noInsert, [receipt.with({ order: 1 })]);
  assert.deepEqual(await queue.client.waitAll(uids), [{ status: 'fulfilled', value: 'sent 1' }]);
});

test('enqueueAllIn inserts in order, with statements of bounded size', async () => {
  const statements: unknown[][] = [];
  const query = (sql: string, values: unknown[]): Promise<number> => {
    assert.ok(sql.endsWith(`$${values.length})`));
    return Promise.resolve(statements.push(values));
  };
  const large = { queue: 'q', type: 't', payload: Buffer.alloc(600_000) };
  const tasks = [...Array.from({ length: 260 }, () => task), large, large];
  const uids = await client.enqueueAllIn({ query }, tasks.values());
  assert.deepEqual(
    statements.map((values) => values.length / 5),
    [256, 4, 1, 1],
  );
  assert.deepEqual(
    statements.flat().filter((_, at) => at % 5 === 0),
    uids,
  );
  const rows: OutboxRow[] = [];
  const two = await client.enqueueAllIn((row) => Promise.resolve(rows.push(row)), [task, task]);
  assert.deepEqual([two, JSON.parse(rows[1]!.options).group], [rows.map(({ uid }) => uid), 'tenant']);
});

test('enqueueAllIn validates all tasks before the first insert', async () => {
  const tasks = [...Array.from({ length: 300 }, () => task), receipt.with({ order: 1 }, { priority: 10 })];
  await assert.rejects(client.enqueueAllIn(noInsert, tasks), { field: 'tasks[300].priority' });
  assert.deepEqual(await client.enqueueAllIn(noInsert, []), []);
});
