// A batch handler has the worker's async context, and each task has its own.
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';
import { currentTask, Worker, type EnqueueMiddleware } from '../src/index';
import { TestQueue } from '../src/testing';

const tenants = new AsyncLocalStorage<string>();
const rows = ['acme', 'initech'].map((group) => ({ queue: 'q', type: 'row', group, maxAttempts: 1 }));

test("a batch runs in no task's context", async () => {
  const addTenant: EnqueueMiddleware = (tasks, next) =>
    next(tasks.map((task) => ({ ...task, key: tenants.getStore() })));
  const worker = new Worker({ queues: ['q'], enqueueMiddleware: [addTenant] });
  worker.use((task, next) => tenants.run(task.group, next));
  worker.handleBatch('row', (items) => {
    assert.deepEqual([tenants.getStore(), currentTask()], [undefined, undefined]);
    for (const { task } of items) task.enqueue('elsewhere', 'mail');
    return items.map(({ task }) => task.run(() => `${tenants.getStore()} ${currentTask()?.group}`));
  });
  await using queue = new TestQueue({ worker, inline: true });
  const tasks = await queue.client.enqueueMany(rows);
  assert.deepEqual(await Promise.all(tasks.map((task) => task.result())), ['acme acme', 'initech initech']);
  assert.deepEqual(
    queue.enqueued('mail').map(({ key }) => key),
    ['acme', 'initech'],
  );
});

test('a batch handler must return an array with one result per task', async () => {
  for (const results of [
    undefined,
    'ab',
    [1],
    new Set([1, 2]),
    new Map([
      [1, 1],
      [2, 2],
    ]),
    { 0: 1, 1: 2, length: 2 },
  ]) {
    const worker = new Worker({ queues: ['q'] }).handleBatch('row', () => results as never);
    await using queue = new TestQueue({ worker, inline: true });
    await assert.rejects(queue.client.enqueueMany(rows), /one result per task/);
  }
});
