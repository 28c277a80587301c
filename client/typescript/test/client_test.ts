// The client against a real broker.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { Client, PenstockError, Raw } from '../src/index';
import { TestBroker } from '../src/testing';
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

/** A broker that is away: nobody listens at its address. */
async function stoppedBroker(t: TestContext): Promise<string> {
  const own = await TestBroker.start();
  t.after(() => own.close());
  await own.stop();
  return own.endpoint;
}

test('a task is enqueued, found, changed and cancelled', async () => {
  const task = await client.enqueue('mail', 'mail.welcome', { to: 'ada@example.org' }, { delay: '1h', tags: ['new'] });
  assert.equal(task.duplicate, false);
  const found = await client.get(task.id, { includePayload: true });
  assert.equal(found.state, 'scheduled');
  assert.deepEqual(found.payload, { to: 'ada@example.org' });
  assert.deepEqual(found.spec.tags, ['new']);
  const { revision } = await client.update(task.id, {
    payload: { to: 'bea@example.org' },
    priority: 9,
    clear: ['tags'],
  });
  assert.equal(revision, 1);
  const changed = await client.get(task.id, { includePayload: true });
  assert.deepEqual([changed.payload, changed.priority, changed.spec.tags], [{ to: 'bea@example.org' }, 9, []]);
  await assert.rejects(client.update(task.id, { priority: 1, revision: 0 }), { code: 'ABORTED' });
  assert.equal(await client.cancel(task.id, { reason: 'too late' }), true);
  await assert.rejects(task.result(), { code: 'CANCELLED', message: `task ${task.id} was cancelled: too late` });
});

test('many tasks are enqueued together, or none', async () => {
  const tasks = await client.enqueueMany([
    { queue: 'many', type: 'a', payload: 1 },
    { queue: 'many', type: 'b', payload: 2, priority: 3 },
  ]);
  assert.equal(new Set(tasks.map(({ id }) => id)).size, 2);
  const wrong = [
    { queue: 'many', type: 'a' },
    { queue: 'many', type: 'b', priority: 12 },
  ];
  await assert.rejects(client.enqueueMany(wrong), {
    field: 'tasks[1].priority',
    message: /^tasks\[1\]\.priority: must be/,
  });
  await assert.rejects(client.enqueueMany([{ queue: 'many', type: 'a', payload: NaN }]), {
    field: 'tasks[0].payload',
    message: 'tasks[0].payload: is NaN, which JSON cannot represent',
  });
  const found = [];
  for await (const { type } of client.list({ queue: 'many' }, { pageSize: 1 })) found.push(type);
  assert.deepEqual(found.sort(), ['a', 'b']);
  const page = await client.list({ queue: 'many', type: 'a' });
  assert.equal(page.items.length, 1);
});

test('errors name the field as it is called here', async () => {
  const wrong: [object, string][] = [
    [{ priority: 10 }, 'priority'],
    [{ runTimeout: '90d' }, 'runTimeout'],
    [{ dely: '1m' }, 'dely'],
    [{ delay: 'soon' }, 'delay'],
  ];
  for (const [options, field] of wrong) {
    await assert.rejects(client.enqueue('mail', 'mail.welcome', 1, options), (error: PenstockError) => {
      assert.ok(error instanceof PenstockError);
      assert.deepEqual([error.code, error.field], ['INVALID_ARGUMENT', field]);
      assert.ok(error.message.startsWith(`${field}: `), error.message);
      return true;
    });
  }
});

test('a second task with a unique key is the first one', async () => {
  const first = await client.enqueue('unique', 'sync', 1, { uniqueKey: 'customer-1', delay: '1h' });
  const second = await client.enqueue('unique', 'sync', 2, { uniqueKey: 'customer-1' });
  assert.deepEqual([second.id, second.duplicate, second.replaced], [first.id, true, false]);
  const uniqueKey = { key: 'customer-1', conflict: 'replace' } as const;
  const third = await client.enqueue('unique', 'sync', 3, { uniqueKey });
  assert.deepEqual([third.id, third.replaced], [first.id, true]);
  assert.equal((await client.get(first.id, { includePayload: true })).payload, 3);
});

test('payloads of a mebibyte, in one piece and in many languages', async () => {
  const text = 'größer 東京 🚰 '.repeat(40_000).slice(0, 400_000);
  const bytes = Buffer.alloc(1 << 20, 7);
  const [one, two] = await Promise.all([
    client.enqueue('large', 'a', text),
    client.enqueue('large', 'a', new Raw(bytes, 'image/png')),
  ]);
  assert.equal((await client.get(one.id, { includePayload: true })).payload, text);
  assert.deepEqual((await client.get(two.id, { includePayload: true })).payload, bytes);
  await assert.rejects(client.enqueue('large', 'a', Buffer.alloc((1 << 20) + 1)), { field: 'payload' });
  await assert.rejects(client.enqueue('large', 'a', Buffer.alloc(5 << 20)), { field: 'payload' });
});

test('calls wait for room while too much is on its way', async () => {
  await using narrow = new Client({ endpoint: broker.endpoint, inFlightBytes: 10_000 });
  const calls = Array.from({ length: 20_000 }, (_, i) => narrow.enqueue('narrow', 'a', `${i} ${'x'.repeat(100)}`));
  const ids = new Set((await Promise.all(calls)).map(({ id }) => id));
  assert.equal(ids.size, 20_000);
});

test('a call ends when its signal says so', async () => {
  await assert.rejects(client.enqueue('mail', 'a', 1, { signal: AbortSignal.abort() }), { name: 'AbortError' });
  const task = await client.enqueue('mail', 'never', 1);
  const stop = new AbortController();
  const wait = client.wait(task.id, { signal: stop.signal });
  stop.abort(new Error('enough'));
  await assert.rejects(wait, { message: 'enough' });
  await assert.rejects(client.wait(task.id, { timeout: 20 }), { code: 'DEADLINE_EXCEEDED' });
});

test('a wait that times out says why the task waits, or how to find out', async () => {
  const task = await client.enqueue('unserved', 'a', 1);
  await assert.rejects(client.wait(task.id, { timeout: 20 }), { message: /it is available: no connected worker/ });
  const { id } = await client.enqueue('unserved', 'a', 1, { delay: '1h' });
  await assert.rejects(client.wait(id, { timeout: 20 }), {
    message: `task ${id} is not finished yet: it is scheduled; see \`penstock explain ${id}\``,
  });
});

test('enqueues outlast a broker that goes away, and are stored once', async () => {
  const own = await TestBroker.start();
  await using other = new Client({ endpoint: own.endpoint });
  await other.enqueue('away', 'a', 0);
  await own.stop();
  const later = Array.from({ length: 20 }, (_, i) => other.enqueue('away', 'a', i + 1));
  await own.restart();
  assert.equal(new Set((await Promise.all(later)).map(({ id }) => id)).size, 20);
  assert.equal((await other.queues.get('away')).stats!.available, 21);
  await own.close();
});

test('without a broker calls wait until their timeout, or fail at once', async (t) => {
  const endpoint = await stoppedBroker(t);
  await using patient = new Client({ endpoint, timeout: 150 });
  const why = `no connection to the broker at ${endpoint}: connection refused`;
  // A busy machine may not have learnt the reason within the timeout. The client remembers it once it has.
  for (let told = ''; !told.includes(why);) told = await patient.get('002zj60000000').then(String, String);
  await assert.rejects(patient.enqueue('a', 'b', 1), {
    code: 'DEADLINE_EXCEEDED',
    message: `${why}; nothing was sent`,
  });
  await assert.rejects(patient.get('002zj60000000'), { code: 'DEADLINE_EXCEEDED', message: why });
  await using hasty = new Client({ endpoint, failFast: true });
  await assert.rejects(hasty.enqueue('a', 'b', 1), { code: 'UNAVAILABLE', message: why });
  await assert.rejects(hasty.get('002zj60000000'), { code: 'UNAVAILABLE', message: why });
});

test('a server that is no broker is called so', async (t) => {
  const server = createServer((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'));
  t.after(() => server.close());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  await using hasty = new Client({ endpoint, failFast: true });
  await assert.rejects(hasty.get('a'), { code: 'UNAVAILABLE', message: /check that it is a broker/ });
  await using secure = new Client({ endpoint: broker.endpoint, tls: {}, failFast: true });
  await assert.rejects(secure.get('a'), { code: 'UNAVAILABLE', message: /does not use TLS/ });
});

test('close fails what is under way, and what comes later', async (t) => {
  const closing = new Client({ endpoint: await stoppedBroker(t) });
  const calls = [closing.enqueue('a', 'b', 1), closing.get('a'), closing.wait('a')];
  await closing.close();
  for (const call of [...calls, closing.enqueue('a', 'b', 1), closing.get('a')]) {
    await assert.rejects(call, { code: 'CANCELLED' });
  }
});

test('a queue is watched as its tasks finish', async () => {
  await client.queues.create('watched');
  const updates = client.subscribe('watched');
  assert.deepEqual((await updates.next()).value, { tasks: [], missed: 0, gap: false });
  const task = await client.enqueue('watched', 'a', 1);
  await client.cancel(task.id);
  const { value } = await updates.next();
  assert.deepEqual(
    value!.tasks.map(({ id, state }) => [id, state]),
    [[task.id, 'cancelled']],
  );
  await updates.return();
  await assert.rejects(client.subscribe('nothing').next(), { code: 'NOT_FOUND' });
});

test('the clock of the broker brings schedules and delays about', async () => {
  const times = { cron: '0 3 * * *', timeZone: 'Europe/Berlin' };
  await client.schedules.create('nightly', { times, task: { queue: 'nights', type: 'clean', payload: { days: 7 } } });
  await broker.advance('365d');
  const { firedTotal } = await client.schedules.get('nightly');
  assert.ok(firedTotal >= 1);
  const [task] = (await client.list({ queue: 'nights' })).items;
  assert.deepEqual((await client.get(task!.id, { includePayload: true })).payload, { days: 7 });
});

test('settings of queues and throttles can be taken back', async () => {
  await client.queues.create('set', { maxWaiting: 5, resultRetention: '7d' });
  const { settings } = await client.queues.update('set', { maxWaiting: 0 });
  assert.deepEqual([settings!.maxWaiting, settings!.resultRetention], [0, 604_800_000]);
  await client.throttles.create('api', { queues: ['set'], maxRunning: 3, rate: { tasks: 10, period: '1m' } });
  const throttle = await client.throttles.update('api', { maxRunning: null, queues: null });
  assert.deepEqual([throttle.maxRunning, throttle.queues, throttle.rate!.period], [undefined, [], 60_000]);
});

test('a bulk job cancels what a filter names', async () => {
  await client.enqueueMany(Array.from({ length: 30 }, (_, i) => ({ queue: 'bulk', type: 'a', payload: { i } })));
  const { id } = await client.bulk.start({ action: 'cancel', filter: { queue: 'bulk', where: 'payload.i < 10' } });
  const job = await client.bulk.wait(id);
  assert.deepEqual([job.state, job.changed], ['done', 10]);
});

test('a program that only enqueues ends by itself, and loses nothing', async () => {
  const program = join(__dirname, 'programs/enqueue_only.js');
  await promisify(execFile)(process.execPath, [program], {
    env: { ...process.env, PENSTOCK_ENDPOINT: broker.endpoint },
  });
  assert.equal(
    (await client.list({ queue: 'mail', type: 'mail.welcome', states: ['available'] }, { pageSize: 1000 })).items
      .length,
    500,
  );
});
