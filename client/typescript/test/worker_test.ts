// Workers against a real broker.
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test, type TestContext } from 'node:test';
import { Client, RejectError, RetryError, Snooze, TaskCancelled, Worker } from '../src/index';
import { TestBroker } from '../src/testing';
import { broker, client, makeWorker, useBroker } from './worker_setup';

useBroker();

test('a handler gets its task, and its result comes back', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('greet', async ({ name }: { name: string }, task) => {
    task.log(`hello ${name}`);
    task.progress(50, 'half');
    return { text: `hello ${name}`, attempt: task.attempt, tenant: task.headers['tenant'] };
  });
  worker.start();
  const task = await client.enqueue(queue, 'greet', { name: 'Ada' }, { headers: { tenant: 'a' } });
  assert.deepEqual(await task.result(), { text: 'hello Ada', attempt: 1, tenant: 'a' });
  assert.deepEqual(
    (await client.log(task.id)).lines.map(({ text }) => text),
    ['hello Ada'],
  );
});

test('a handler that blocks the event loop for longer than the lease keeps its task', async (t) => {
  const { worker, queue } = makeWorker(t, { lease: '2s' });
  worker.handle('block', (millis: number) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, millis);
    return 'done';
  });
  worker.start();
  const task = await client.enqueue(queue, 'block', 5000);
  assert.equal(await task.result(), 'done');
  assert.equal((await client.get(task.id)).attempt, 1);
});

test('handlers say what becomes of their tasks', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  let tries = 0;
  worker.handle('again', () => {
    if (++tries === 1) throw new RetryError('429', { delay: 1 });
    if (tries === 2) throw new Snooze(1);
    return tries;
  });
  worker.handle('reject', () => {
    throw new RejectError('no such customer');
  });
  worker.handle('fail', () => {
    throw new TypeError('x is not a function', { cause: new Error('the reason') });
  });
  worker.handle('lost', () => ({ total: 5n }));
  worker.start();
  assert.equal(await (await client.enqueue(queue, 'again')).result(), 3);
  const rejected = await client.enqueue(queue, 'reject');
  await assert.rejects(rejected.result(), {
    code: 'ABORTED',
    message: /is dead \(rejected\): RejectError: no such customer/,
  });
  const failed = await client.enqueue(queue, 'fail', 1, { maxAttempts: 1 });
  const { error, deadReason } = await client.wait(failed.id);
  assert.deepEqual([deadReason, error!.type, error!.message], ['attempts_used_up', 'TypeError', 'x is not a function']);
  assert.match(error!.detail, /worker_test[^]*caused by Error: the reason/);
  assert.ok(
    lines.some((line) =>
      line.includes(`task ${failed.id} (fail), attempt 1 of 1, failed in queue ${queue} and is dead: TypeError`),
    ),
  );
  const lost = await client.enqueue(queue, 'lost');
  await assert.rejects(lost.result(), { message: /result.total: is a BigInt/ });
});

test('a handler is told when its time is up, and when its task is cancelled', async (t) => {
  const { worker, queue } = makeWorker(t);
  const reasons: string[] = [];
  let begun = (): void => undefined;
  worker.handle('wait', (_, { signal }) => {
    begun();
    return new Promise((_, reject) => {
      signal.addEventListener('abort', () => {
        reasons.push((signal.reason as TaskCancelled).reason);
        reject(signal.reason as Error);
      });
    });
  });
  worker.start();
  const late = await client.enqueue(queue, 'wait', 1, { runTimeout: 50, maxAttempts: 1 });
  assert.equal((await client.wait(late.id)).error!.type, 'timeout');
  const runs = new Promise<void>((resolve) => (begun = resolve));
  const task = await client.enqueue(queue, 'wait');
  await runs;
  assert.equal(await client.cancel(task.id), false);
  assert.equal((await client.wait(task.id)).state, 'cancelled');
  assert.deepEqual(reasons, ['timeout', 'cancelled']);
});

test('the next attempt goes on from the checkpoint', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('import', (_, task) => {
    const page = Number(task.checkpoint ?? 0) + 1;
    task.saveCheckpoint(String(page));
    if (page < 3) throw new RetryError('later', { delay: 1 });
    return page;
  });
  worker.start();
  assert.equal(await (await client.enqueue(queue, 'import')).result(), 3);
});

test('tasks are enqueued with the completion, and only then', async (t) => {
  const { worker, queue } = makeWorker(t);
  let attempts = 0;
  worker.handle('first', (_, task) => {
    task.enqueue(queue, 'second', { from: task.id });
    assert.throws(() => task.enqueue(queue, 'second', 1, { priority: 10 }), { field: 'priority' });
    if (++attempts === 1) throw new RetryError('once more', { delay: 1 });
  });
  const done = new Promise((resolve) => worker.handle('second', resolve));
  worker.start();
  const task = await client.enqueue(queue, 'first');
  assert.deepEqual(await done, { from: task.id });
  assert.equal((await client.queues.get(queue)).stats!.enqueuedTotal, 2);
});

test('a batch handler gets several tasks, and answers for each', async (t) => {
  const { worker, queue } = makeWorker(t);
  const sizes: number[] = [];
  worker.handleBatch<'square'>(
    'square',
    (tasks) => {
      sizes.push(tasks.length);
      return tasks.map(({ payload }) => (payload === 3 ? new RejectError('not 3') : payload * payload));
    },
    { maxSize: 5, maxWait: '10s' },
  );
  worker.start();
  const tasks = await client.enqueueMany([1, 2, 3, 4, 5].map((payload) => ({ queue, type: 'square', payload })));
  const results = await Promise.allSettled(tasks.map((task) => task.result()));
  assert.deepEqual(
    results.map((result) => (result.status === 'fulfilled' ? result.value : 'rejected')),
    [1, 4, 'rejected', 16, 25],
  );
  assert.deepEqual(sizes, [5]);
});

test('middleware wraps every handler, the first outermost', async (t) => {
  const { worker, queue } = makeWorker(t);
  const seen: string[] = [];
  for (const name of ['outer', 'inner']) {
    worker.use(async (task, next) => {
      seen.push(`${name} ${task.type}`);
      return [name, await next()];
    });
  }
  worker.handle('one', () => 'result');
  worker.start();
  assert.deepEqual(await (await client.enqueue(queue, 'one')).result(), ['outer', ['inner', 'result']]);
  assert.deepEqual(seen, ['outer one', 'inner one']);
});

test('a worker keeps its running tasks through a restart of the broker', async (t) => {
  const own = await TestBroker.start();
  const { worker, queue } = makeWorker(t, { endpoint: own.endpoint });
  await using other = new Client({ endpoint: own.endpoint });
  let finish = (_: string): void => undefined;
  const begun = new Promise<void>((begin) => {
    worker.handle('long', () => {
      begin();
      return new Promise((resolve) => (finish = resolve));
    });
  });
  worker.start();
  const task = await other.enqueue(queue, 'long');
  await begun;
  await own.stop();
  finish('done while the broker was away');
  await own.restart();
  assert.equal(await task.result(), 'done while the broker was away');
  assert.equal((await other.get(task.id)).attempt, 1);
  await worker.stop();
  await own.close();
});

test('a worker that never found its broker stops at once', async (t) => {
  const away = await TestBroker.start();
  await away.stop();
  const { worker } = makeWorker(t, { endpoint: away.endpoint });
  worker.handle('a', () => undefined).start();
  await worker.stop();
  await away.close();
});

test('a worker that the broker refuses says why', async (t) => {
  const { worker } = makeWorker(t, { labels: { gpu: 'two words' } });
  worker.handle('a', () => undefined);
  await assert.rejects(worker.run(), {
    code: 'INVALID_ARGUMENT',
    message: /the broker rejected this worker: .*labels/,
  });
});

test('a worker in the background says that it is refused', async (t) => {
  const { worker, lines } = makeWorker(t, { labels: { gpu: 'two words' } });
  worker.handle('a', () => undefined);
  worker.start();
  await assert.rejects(worker.stopped);
  assert.match(lines.join('\n'), /the broker rejected this worker/);
});

test('an address that is not the option endpoint is an error, and no reason to take the default', () => {
  const connection = { host: '127.0.0.1', port: 1 };
  assert.throws(() => new Client('127.0.0.1:1' as never), { field: 'options', message: /must be an object/ });
  assert.throws(() => new Client({ connection } as never), { field: 'connection', message: /endpoint/ });
  assert.throws(() => new Worker({ queues: ['a'], connection } as never), { field: 'connection' });
});

test('wrong options and handlers are errors at once', () => {
  assert.throws(() => new Worker({ queues: [] }), { field: 'queues' });
  assert.throws(() => new Worker({ queues: ['a'], concurrency: 0 }), { field: 'concurrency' });
  assert.throws(() => new Worker({ queues: ['a'], endpoint: 'localhost' }), {
    field: 'endpoint',
    message: /must be host:port/,
  });
  const worker = new Worker({ queues: ['a'] });
  assert.throws(() => worker.start(), /the worker has no handlers/);
  worker.handle('a', () => undefined);
  assert.throws(() => worker.handle('a', () => undefined), { field: 'type' });
  assert.throws(() => worker.handle('b c', () => undefined), { field: 'type' });
});

// --- whole programs ---

function startProgram(t: TestContext): { child: ChildProcess; line: () => Promise<string> } {
  const child = spawn(process.execPath, [join(__dirname, 'programs/slow_worker.js')], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, PENSTOCK_ENDPOINT: broker.endpoint },
  });
  t.after(() => child.kill('SIGKILL'));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return { child, line: async () => ((await lines.next()) as { value: string }).value };
}

test('SIGTERM lets a worker finish what it runs', async (t) => {
  const { child, line } = startProgram(t);
  const task = await client.enqueue('slow', 'slow.wait', 300);
  assert.equal(await line(), 'begun');
  child.kill('SIGTERM');
  assert.equal(await line(), 'ended');
  assert.deepEqual(await once(child, 'exit'), [0, null]);
  assert.equal(await task.result(), 'waited');
});

test('a second signal makes run() reject without exiting the process', async (t) => {
  const { child, line } = startProgram(t);
  const task = await client.enqueue('slow', 'slow.wait', 3_600_000);
  assert.equal(await line(), 'begun');
  child.kill('SIGINT');
  // It was heard when the worker says that it drains.
  while (!(await isDraining())) await new Promise((resolve) => setTimeout(resolve, 10));
  child.kill('SIGTERM');
  // A probe task may have started before the first signal arrived.
  let printed = await line();
  while (printed === 'begun') printed = await line();
  assert.equal(printed, 'CANCELLED');
  await client.cancel(task.id);
});

async function isDraining(): Promise<boolean> {
  const { reasons } = await client.explain((await client.enqueue('slow', 'slow.wait', 1, { uniqueKey: 'probe' })).id);
  return reasons.some(({ code }) => code === 'workers_draining' || code === 'no_worker');
}

test('a task with one attempt starts once, even if it ends the process after many short tasks', async (t) => {
  await client.enqueueMany(Array.from({ length: 200 }, () => ({ queue: 'slow', type: 'slow.wait', payload: 0 })));
  const { id } = await client.enqueue('slow', 'slow.wait', 'exit', { maxAttempts: 1 });
  const { child } = startProgram(t);
  assert.deepEqual(await once(child, 'exit'), [9, null]);
  await broker.advance('1m');
  for await (const { state } of client.watch(id)) assert.match(state, /running|dead/);
});
