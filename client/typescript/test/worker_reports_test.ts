// What a worker tells the broker and its monitoring about interruptions, stuck handlers and declarations.
import { execFileSync } from 'node:child_process';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { once } from 'node:events';
import { Release, StepInterrupted, type DeadEvent } from '../src/index';
import { client, forever, latch, makeWorker, until, useBroker } from './worker_setup';

useBroker();

test('a shutdown ends a single attempt, unless its handler releases the task', async (t) => {
  const { worker, queue } = makeWorker(t);
  let started = 0;
  worker
    .handle('a', async (reaction, { signal }) => {
      started++;
      await (reaction === 'ignore' ? forever() : once(signal, 'abort'));
      throw reaction === 'release' ? new Release() : signal.reason;
    })
    .start();
  const tasks = await client.enqueueMany(
    ['ignore', 'throw', 'release'].map((payload) => ({ queue, type: 'a', payload, maxAttempts: 1 })),
  );
  await until(() => started === 3);
  await worker.stop();
  assert.deepEqual(await Promise.all(tasks.map(async ({ id }) => (await client.get(id)).state)), [
    'dead',
    'dead',
    'available',
  ]);
});

for (const type of ['handler', 'step']) {
  test(`a timed-out ${type} holds its FIFO key until it returns`, async (t) => {
    const { worker, queue } = makeWorker(t);
    const end = latch();
    worker.handle('handler', () => end).handle('step', (_, { step }) => step.run('a', () => end, { timeout: 1 }));
    worker.handle('next', () => 0).start();
    const first = await client.enqueue(queue, type, null, {
      key: 'k',
      maxAttempts: 1,
      runTimeout: type === 'step' ? '1h' : '1s',
    });
    const next = await client.enqueue(queue, 'next', null, { key: 'k' });
    await client.wait(first.id);
    assert.match(JSON.stringify(await client.explain(next.id)), /stuck_handler/);
    end.open();
    await next.result();
  });
}

test('a dead hook sees a task that never ran', async (t) => {
  const { worker, queue } = makeWorker(t);
  const death = latch<string[]>();
  worker.on('dead', (task, error) => death.open([task.id, task.payloadBytes.toString(), error.name]));
  worker.handle('a', String).start();
  const { id } = await client.enqueue(queue, 'a', 7, { startWithin: 1, workerLabels: { gpu: 'yes' } });
  assert.deepEqual(await death, [id, '7', 'expired']);
});

test('an event handler sees an expiry', async (t) => {
  const { worker, queue } = makeWorker(t);
  assert.throws(() => worker.handleDeadEvents('events', String), { field: 'queue' });
  await client.queues.create(queue);
  await client.queues.create('events');
  await client.queues.update(queue, { events: { queue: 'events', states: ['dead'] } });
  const event = latch<DeadEvent>();
  makeWorker(t, { queues: undefined }).worker.handleDeadEvents('events', event.open).start();
  const { id } = await client.enqueue(queue, 'unhandled', null, { startWithin: 1 });
  const { taskId, type, reason } = await event;
  assert.deepEqual([taskId, type, reason], [id, 'unhandled', 'expired']);
});

test("a periodic declaration keeps an operator's note, resets other settings, and suspends its old name", async (t) => {
  const deploy = async (name: string, done: () => unknown) => {
    const { worker } = makeWorker(t, { queues: ['periodic'] });
    worker.handle('a', String, { periodic: { interval: '1h', name } }).start();
    await until(done);
    await worker.stop();
  };
  await deploy('old', async () => (await client.schedules.list()).items.length);
  await client.schedules.update('old', {
    overlap: 'skip',
    note: 'slow',
    task: { queue: 'periodic', type: 'a', priority: 9 },
  });
  await deploy('old', async () => (await client.schedules.get('old')).overlap === 'allow');
  const { note, task } = await client.schedules.get('old');
  assert.deepEqual([note, task?.priority], ['slow', undefined]);
  await deploy('new', async () => (await client.schedules.get('old')).suspended);
});

test('a circuit breaker matches the base class of a cause', async (t) => {
  const { worker, queue } = makeWorker(t);
  class TooLarge extends RangeError {
    override name = 'TooLarge';
  }
  await client.throttles.create('breaker', {
    queues: [queue],
    circuitBreaker: { window: 2, errorTypes: ['RangeError'], openFor: '1m' },
  });
  worker.handle('a', () => Promise.reject(new Error('no', { cause: new TooLarge() }))).start();
  await client.enqueueMany([1, 2].map(() => ({ queue, type: 'a' })));
  await until(async () => (await client.throttles.get('breaker')).openCircuits);
});

test('a completion that the broker rejects counts as failed', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('a', (length, task) => task.enqueue('other', 'b', null, { key: 'k'.repeat(length) })).start();
  await client.enqueueMany([1, 1000].map((payload) => ({ queue, type: 'a', payload, maxAttempts: 1 })));
  await until(() => /"completed"\} 1\n.*"failed"\} 1\n/.test(worker.metrics()));
});

test('the liveness probe passes while a handler blocks the event loop', async (t) => {
  let port: unknown;
  const logger = { info: (fields: Record<string, unknown>) => (port ??= fields['port']), warn: String, error: String };
  const { worker, queue } = makeWorker(t, { logger, healthAddress: '127.0.0.1:0' });
  worker
    .handle('a', () => {
      const probe = `http.get('http://127.0.0.1:${Number(port)}/healthz', (r) => process.exit(r.statusCode - 200))`;
      execFileSync(process.execPath, ['-e', probe], { timeout: 120_000 });
    })
    .start();
  await client.fetch({ queue, type: 'a', maxAttempts: 1 });
});

test('async middleware that returns nothing keeps the result, and can still catch an error', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.use(async (_, next) => void (await next().catch(String)));
  worker.handle('a', (value) => value || assert.fail()).start();
  assert.equal((await client.fetch({ queue, type: 'a', payload: 7 })).value, 7);
  assert.equal((await client.fetch({ queue, type: 'a', payload: 0 })).value, undefined);
});

test('too many follow-up tasks reject the task instead of repeating its work', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('a', (_, task) => Array.from({ length: 1001 }, () => task.enqueue(queue, 'b'))).start();
  await assert.rejects(client.fetch({ queue, type: 'a', maxAttempts: 2 }), /rejected.*at most 1000/);
});

test('a step with a single attempt does not start again after a shutdown', async (t) => {
  const { worker, queue } = makeWorker(t);
  const started = latch();
  worker
    .handle('a', (_, { step }) =>
      step.run('a', ({ signal }) => (started.open(), once(signal, 'abort')), { maxAttempts: 1 }),
    )
    .start();
  const task = await client.enqueue(queue, 'a');
  await started;
  await worker.stop();
  makeWorker(t, { queues: [queue] })
    .worker.handle('a', (_, { step }) =>
      step.run('a', () => 'again', { maxAttempts: 1 }).catch((error: unknown) => error instanceof StepInterrupted),
    )
    .start();
  assert.equal(await task.result(), true);
});
