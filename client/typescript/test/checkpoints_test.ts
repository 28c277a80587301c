// Checkpoints and their follow-up tasks. tests/languages/cases/defaults.yaml has the rules that all libraries share.
import assert from 'node:assert/strict';
import { AsyncResource } from 'node:async_hooks';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Worker, type EnqueueMiddleware, type TaskContext } from '../src/index';
import { TestQueue } from '../src/testing';
import { client, makeWorker, noBackoff, useBroker } from './worker_setup';

useBroker();

const slowMiddleware: EnqueueMiddleware = async (tasks, next) => {
  await setImmediate();
  return next(tasks.map((task) => ({ ...task, type: `${task.type}x` })));
};

/** Each attempt fails one page after its checkpoint. */
function importPages(emits: boolean, task: TaskContext): void {
  const first = Number(task.checkpoint ?? 0) + 1;
  for (let page = first; page <= 3; page++) {
    task.enqueue(`${task.queue}.pages`, `page${page}`);
    if (emits) void task.emit(page);
    if (page > first) throw new Error('the connection broke');
    task.saveCheckpoint(String(page));
  }
}

for (const emits of [false, true]) {
  for (const enqueueMiddleware of [[], [slowMiddleware]]) {
    const variant = `output: ${emits}, middleware: ${enqueueMiddleware.length}`;
    const expected = [1, 2, 3].map((page) => `page${page}${'x'.repeat(enqueueMiddleware.length)}`);

    test(`a test queue keeps the follow-up tasks of a checkpoint (${variant})`, async () => {
      const worker = new Worker({ queues: ['import'], enqueueMiddleware }).handle('import', importPages);
      await using queue = new TestQueue({ worker, inline: true });
      const task = await queue.client.enqueue('import', 'import', emits);
      assert.deepEqual(
        queue.enqueued().map(({ type }) => type),
        ['import', ...expected],
      );
      assert.equal((await queue.client.get(task)).attempt, 3);
    });

    test(`a broker keeps the follow-up tasks of a checkpoint (${variant})`, async (t) => {
      const { worker, queue } = makeWorker(t, { enqueueMiddleware });
      worker.handle('import', importPages).start();
      await client.fetch({ queue, type: 'import', payload: emits, maxAttempts: 3, ...noBackoff });
      const { items } = await client.list({ queue: `${queue}.pages` });
      assert.deepEqual(
        items.map(({ type }) => type),
        expected,
      );
    });
  }
}

test('a handler with steps cannot save a checkpoint after a follow-up task', async (t) => {
  const { worker, queue } = makeWorker(t);
  const enqueueAndSave = (task: TaskContext): void => {
    task.saveCheckpoint('allowed');
    task.enqueue('elsewhere', 'next');
    assert.throws(() => task.saveCheckpoint('refused'), /use steps instead of checkpoints/);
  };
  worker.handle('after', (_, task) => task.step.run('a', () => 0).then(() => enqueueAndSave(task)));
  worker.handle('inside', (_, task) => task.step.run('a', () => enqueueAndSave(task))).start();
  for (const type of ['after', 'inside']) await client.fetch({ queue, type, maxAttempts: 1 });
});

test('while a body runs, only its own code and the handler can enqueue', async (t) => {
  const { worker, queue } = makeWorker(t);
  const pool = new AsyncResource('pool');
  worker.handle('a', async (_, task) => {
    const enqueue = (): void => task.enqueue(`${queue}.next`, 'next');
    const running = task.step.run('a', () => {
      assert.throws(() => pool.runInAsyncScope(enqueue), /AsyncResource.bind/);
      pool.runInAsyncScope(AsyncResource.bind(enqueue));
    });
    enqueue();
    await running;
    pool.runInAsyncScope(enqueue);
  });
  worker.start();
  await client.fetch({ queue, type: 'a', maxAttempts: 1 });
  assert.equal((await client.list({ queue: `${queue}.next` })).items.length, 3);
});

test('a follow-up task that precedes the reading of the checkpoint is not repeated', async () => {
  const worker = new Worker({ queues: ['import'] }).handle('import', (_, task) => {
    task.enqueue('pages', 'start');
    task.enqueue('pages', 'keyed', {}, { key: `attempt-${task.attempt}` });
    const resumed = task.checkpoint !== undefined;
    task.enqueue('pages', 'page');
    task.saveCheckpoint('1');
    if (!resumed) throw new Error('the connection broke');
  });
  await using queue = new TestQueue({ worker, inline: true });
  await queue.client.enqueue('import', 'import');
  assert.deepEqual(
    queue.enqueued().map(({ type }) => type),
    ['import', 'start', 'keyed', 'page', 'keyed', 'page'],
  );
});
