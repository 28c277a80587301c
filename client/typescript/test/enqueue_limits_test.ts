// Enqueues at the limits: of sizes, of times, and of the process's life.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { Client } from '../src/index';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

let broker: TestBroker;
let client: Client;

before(async () => {
  broker = await TestBroker.start({
    options: [
      '--limits.message=128KiB',
      '--limits.payload=32KiB',
      '--limits.result=32KiB',
      '--limits.checkpoint=32KiB',
    ],
  });
  client = new Client({ endpoint: broker.endpoint });
});
after(async () => {
  await client.close();
  await broker.close();
});

test('with the lowest message limit, concurrent enqueues are stored once and in order', async () => {
  const payload = Buffer.alloc(30_000);
  const tooLarge = client.enqueueMany(Array.from({ length: 5 }, () => ({ queue: 'small', type: 't', payload })));
  const tasks = Promise.all(Array.from({ length: 64 }, () => client.enqueue('small', 't', payload)));
  await assert.rejects(tooLarge, { limit: 'limits.message' });
  const ids = (await tasks).map(({ id }) => id);
  assert.deepEqual(ids, ids.toSorted());
  assert.equal((await client.queues.get('small')).stats?.enqueuedTotal, 64);
});

test('an empty enqueueMany does nothing, and a negative delay means now', async () => {
  assert.deepEqual(await client.enqueueMany([]), []);
  for (const delay of [-1, '-5m']) {
    assert.equal((await client.get((await client.enqueue('q', 't', 1, { delay })).id)).state, 'available');
  }
});

test('a timeout beyond the range of Node.js timers does not expire early', async () => {
  const { id } = await client.enqueue('q', 't');
  const response = await client.call('TaskService.WaitTask', { taskId: id, timeout: '0.1s' }, { timeout: '30d' });
  assert.ok(response['task']);
  await Promise.all(Array.from({ length: 300 }, () => client.get(id, { timeout: Number.MAX_SAFE_INTEGER })));
});

test('an enqueue at the end of the process is stored, or its loss is reported', async () => {
  const run = async (moment: string): Promise<string> => {
    const env = { ...process.env, PENSTOCK_ENDPOINT: broker.endpoint };
    return (
      await promisify(execFile)(process.execPath, [join(__dirname, 'programs/enqueue_at_exit.js'), moment], { env })
    ).stderr;
  };
  for (const moment of ['lastStatement', 'beforeExit']) {
    assert.equal(await run(moment), '');
    assert.equal((await client.queues.get(moment)).stats?.available, 1);
  }
  assert.match(await run('beforeExitCall'), /exited with unconfirmed enqueues/);
  assert.match(await run('exit'), /cannot be enqueued in an 'exit' listener/);
});
