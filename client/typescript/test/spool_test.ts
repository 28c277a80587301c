// What is specific to Node.js in the producer spool. tests/languages/spool_test.py tests the protocol.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { promisify } from 'node:util';
import { Client } from '../src/index';
import { TestQueue } from '../src/testing';
import { broker, client, standardError, useBroker, warningsIn } from './worker_setup';

useBroker();
const root = mkdtempSync(join(tmpdir(), 'penstock-spool-'));
after(() => rmSync(root, { recursive: true }));

test('a spooled task has passed the middleware once, and has its own copy of the payload', async (t) => {
  const producer = new Client({ endpoint: broker.endpoint, spoolDir: join(root, 'copy'), failFast: true });
  t.after(() => producer.close());
  producer.use((tasks, next) => next(tasks.map((task) => ({ ...task, group: `${task.group}+` }))));
  await broker.stop();
  const payload = Buffer.from('original');
  const spooled = producer.enqueueOrSpool({ queue: 'copy', type: 't', group: 'a', payload, delay: '1h' });
  payload.fill(0);
  assert.equal(await spooled, undefined);
  await assert.rejects(producer.enqueueOrSpool({ queue: 'no spaces', type: 't' }), { field: 'queue' });
  await broker.restart();
  assert.deepEqual(await producer.flushSpool(), { pending: 0, pendingBytes: 0, failed: 0 });
  const { items } = await client.list({ queue: 'copy' });
  const { state, spec } = await client.get(items[0]!.id, { includePayload: true });
  assert.deepEqual([state, spec.group, String(spec.payload)], ['scheduled', 'a+', 'original']);
});

test('pending files do not keep a process alive', async (t) => {
  const spoolDir = join(root, 'exit');
  await broker.stop();
  const program = join(__dirname, 'programs/spool_only.js');
  const { stderr } = await promisify(execFile)(process.execPath, [program, broker.endpoint, spoolDir], {
    timeout: 120_000,
  });
  assert.match(stderr, /\[warning unflushed-spool\]/);
  await broker.restart();
  const successor = new Client({ endpoint: broker.endpoint, spoolDir });
  t.after(() => successor.close());
  await successor.flushSpool();
  assert.equal((await successor.list({ queue: 'exit' })).items.length, 1);
});

test('invalid settings name their field', () => {
  const { endpoint } = broker;
  assert.throws(() => new Client({ endpoint, spoolDir: '' }), { field: 'spoolDir' });
  assert.throws(() => new Client({ endpoint, spoolTimeout: 5 }), { field: 'spoolDir' });
  assert.throws(() => new Client({ endpoint, spoolDir: root, spoolTimeout: '2m' }), { field: 'spoolTimeout' });
});

test('TestQueue records the task without a spool', async () => {
  const queue = new TestQueue();
  assert.ok(await queue.client.enqueueOrSpool({ queue: 'mail', type: 'welcome' }));
  queue.assertEnqueued('welcome');
});

test('a FIFO key does not overtake a spooled task, and close delivers it if it can', async (t) => {
  const lines = standardError(t);
  const options = { endpoint: broker.endpoint, spoolDir: join(root, 'close'), failFast: true };
  const producer = new Client({ ...options, spoolTimeout: 10 });
  await broker.stop();
  await producer.enqueueOrSpool({ queue: 'close', type: 't', key: 'k' });
  await assert.rejects(producer.enqueue('close', 't'));
  assert.deepEqual(warningsIn(lines), []);
  await assert.rejects(producer.enqueue('close', 't', null, { key: 'k', timeout: 10 }), /nothing was sent.*overtake/);
  await producer.close();
  await broker.restart();
  await new Client({ ...options, spoolTimeout: '1m' }).close();
  assert.equal((await client.list({ queue: 'close' })).items.length, 1);
  assert.deepEqual(warningsIn(lines), ['unflushed-spool']);
});

test('enqueues with a FIFO key follow the spooled tasks in their order', async (t) => {
  const producer = new Client({ endpoint: broker.endpoint, spoolDir: join(root, 'order'), spoolTimeout: 10 });
  t.after(() => producer.close());
  const task = (type: string) => ({ queue: 'order', type, key: 'k' });
  await broker.stop();
  await producer.enqueueOrSpool(task('a'));
  const later = ['b', 'c'].map((type) => producer.enqueueMany([task(type)]));
  await broker.restart();
  await Promise.all(later);
  const { items } = await client.list({ queue: 'order' });
  assert.deepEqual(
    items.map(({ type }) => type),
    ['a', 'b', 'c'],
  );
});
