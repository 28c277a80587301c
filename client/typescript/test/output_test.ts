// What the shared conformance cases cannot show of output streams and named costs.
import assert from 'node:assert/strict';
import { AsyncResource } from 'node:async_hooks';
import { join } from 'node:path';
import { test } from 'node:test';
import { defineTask, Worker, type EnqueuedTask, type TaskContext } from '../src/index';
import { fakeTask, TestQueue, waitForStep } from '../src/testing';
import { large, range, testRejections, valuesOf } from './output_setup';
import {
  broker,
  client,
  latch,
  makeWorker,
  noBackoff,
  standardError,
  until,
  useBroker,
  warningsIn,
} from './worker_setup';

useBroker();

test('output: a forgotten await loses, reorders and changes nothing', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('write', (_, task) => {
    for (const item = { n: 0 }; item.n < 6000; item.n++) void task.emit(item);
  });
  worker.start();
  assert.deepEqual(
    await valuesOf(await client.enqueue(queue, 'write')),
    range(6000).map((n) => ({ n })),
  );
});

testRejections({
  'an unawaited invalid value': [/emit: value: is NaN/, (task) => void task.emit(NaN)],
  'an unawaited invalid value in a step': [/value: is NaN/, (task) => task.step.run('a', () => void task.emit(NaN))],
  'an uncaught oversized item': [/limits.result/, (task) => task.emit(large + large)],
});

test('output: a timed-out body and an ended run cannot emit', async (t) => {
  const { worker, queue } = makeWorker(t);
  const [timedOut, context] = [latch(), latch<TaskContext>()];
  worker.handle('write', async (_, task) => {
    context.open(task);
    let late: Promise<void> | undefined;
    await assert.rejects(task.step.run('a', () => (late = timedOut.then(() => task.emit('late'))), { timeout: 1 }));
    timedOut.open();
    await assert.rejects(late!, /attempt of step a had ended/);
  });
  worker.start();
  const task = await client.enqueue(queue, 'write', {}, { maxAttempts: 1 });
  await task.result();
  void (await context).emit('unawaited');
  await assert.rejects((await context).emit('late'), { code: 'FAILED_PRECONDITION' });
  assert.deepEqual(await valuesOf(task), []);
});

test('output: a handler that awaits only emit is live', async (t) => {
  const { worker, queue } = makeWorker(t);
  let received = false;
  worker.handle('write', async (_, task) => {
    // These items never fill the buffer.
    for (let i = 0; i < 4000 && !received; i++) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
      await task.emit(0);
    }
    return received;
  });
  worker.start();
  const task = await client.enqueue(queue, 'write');
  for await (const { kind } of task.stream()) received ||= kind === 'item';
  assert.equal(await task.result(), true);
});

test('output: the iterator of a map keeps its items while its children run', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('write', async (_, task) => {
    async function* items(): AsyncIterable<number> {
      await task.emit('listing');
      yield 1;
    }
    await Promise.race([task.step.map('all', 'unserved', items()), task.step.sleep('pause', '1h')]);
  });
  worker.start();
  const task = await client.enqueue(queue, 'write');
  await until(async () => (await client.get(task)).state === 'blocked');
  await broker.advance('1h');
  assert.deepEqual(await valuesOf(task), ['listing']);
});

test('output: a sandboxed handler emits and reports costs through its worker', async (t) => {
  const { worker, queue } = makeWorker(t, { sandbox: { module: join(__dirname, 'programs/output_app.js') } });
  await client.throttles.create(queue, {
    queues: [queue],
    unit: 'tokens',
    rate: { tasks: 10, period: '1d', burst: 300 },
  });
  worker.handle('write', () => assert.fail('not in the sandbox'), { sandboxed: true }).start();
  const task = await client.enqueue(queue, 'write', {}, { cost: { tokens: 100 } });
  await waitForStep(client, task.id, 'pause');
  await broker.advance('1h');
  assert.deepEqual(await valuesOf(task), ['title', ...range(3).map((i) => String(i).repeat(200_000)), 'end']);
  assert.equal((await client.throttles.get(queue)).meters[0]!.available, 250);
});

test('output: fakeTask validates and records items and costs', async () => {
  const task = fakeTask();
  task.saveCheckpoint('1');
  const values = ['🙂', '\\ud83d', 2n ** 60n, null];
  for (const value of values) void task.emit(value);
  task.saveCheckpoint('2');
  task.reportCost({ tokens: 1 });
  task.reportCost({ tokens: 2, constructor: 0 });
  for (const value of [undefined, Buffer.of(1), '🙂'[0], large + large])
    await assert.rejects(task.emit(value), { field: 'value' });
  await assert.rejects(task.emit(new ArrayBuffer(1)), /emit decoded text/);
  for (const stream of [
    new ReadableStream(),
    (function* () {
      yield 1;
    })(),
  ])
    await assert.rejects(task.emit(stream), /emit each item/);
  assert.throws(() => task.reportCost({ tokens: 1.5 }), /'tokens' must be an integer/);
  assert.throws(() => task.reportCost(Object.fromEntries(range(7).map((at) => [at, 1]))), /at most 8 units/);
  assert.deepEqual(task.recorded.output, values);
  assert.deepEqual(task.recorded.checkpoints.map(String), ['1', '2']);
  assert.deepEqual(task.recorded.costs, { tokens: 3, constructor: 0 });
});

test('output: TestQueue has the same stream as a broker', async (t) => {
  const handler = async (_: unknown, task: TaskContext): Promise<void> => {
    if (task.checkpoint === undefined) await task.emit('kept');
    task.saveCheckpoint('1');
    await task.emit(task.attempt);
    if (task.attempt < 3) throw new Error('again');
  };
  const { worker, queue } = makeWorker(t);
  worker.handle('write', handler).start();
  const inline = new TestQueue({ worker: new Worker().handle('write', handler), inline: true });
  t.after(() => inline.close());
  for (const each of [client, inline.client])
    assert.deepEqual(await valuesOf(await each.enqueue(queue, 'write', {}, noBackoff)), ['kept', 3]);
});

test('named costs: both spellings reach the broker, and overrides are merged by unit', async (t) => {
  const lines = standardError(t);
  const ask = defineTask('costs', 'ask', { cost: { requests: 1, tokens: 100 } });
  const costsOf = async (task: EnqueuedTask): Promise<unknown> => {
    const { spec } = await client.get(task);
    return [spec.cost, spec.namedCosts];
  };
  const merged = await client.enqueue(ask.with(undefined, { cost: { tokens: 5 } }));
  assert.deepEqual(await costsOf(merged), [undefined, { requests: 1, tokens: 5 }]);
  const task = await client.enqueue(ask.with(undefined, { cost: 2, namedCosts: { tokens: 6 } }));
  assert.deepEqual(await costsOf(task), [2, { requests: 1, tokens: 6 }]);
  await client.update(task, { cost: { tokens: 7 } });
  assert.deepEqual(await costsOf(task), [2, { requests: 1, tokens: 7 }]);
  await client.update(task, { clear: ['namedCosts'] });
  assert.deepEqual(await costsOf(task), [2, {}]);
  assert.throws(() => defineTask('costs', 'ask', { cost: { tokens: -1 } }), { field: 'cost' });
  assert.throws(() => defineTask('costs', 'ask', { cost: 12_000 }), /use namedCosts/);

  for (const tokens of [1, 2])
    await client.schedules.upsert('ask', {
      times: { interval: '1d' },
      task: { queue: 'costs', type: 'ask', cost: { tokens } },
    });
  assert.deepEqual(warningsIn(lines), []);
});

test('named costs: definitions and middleware never have an object as their cost', async (t) => {
  const cost = { tokens: 5 };
  const ask = defineTask('costs', 'ask', { cost });
  const seen = [ask.options, ask.with()];
  const queue = new TestQueue();
  t.after(() => queue.close());
  queue.client.use((tasks, next) => {
    seen.push(...tasks);
    return next(tasks);
  });
  await queue.client.enqueueMany([{ queue: 'costs', type: 'ask', cost }]);
  assert.deepEqual(
    seen.map((task) => [task.cost, task.namedCosts]),
    Array(3).fill([undefined, cost]),
  );
});

test('output: a lost lease ends the output of a run that is already cancelled', async () => {
  const task = fakeTask();
  task.cancel('cancelled');
  await task.emit('stored');
  task.cancel('lease_lost');
  await assert.rejects(task.emit('lost'));
});

test('output: a callback of a step that has returned cannot emit', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle(queue, async (_, task) => {
    let socket: AsyncResource;
    await task.step.run('connect', () => void (socket = new AsyncResource('socket')));
    await task.step.run('ask', () => socket.runInAsyncScope(() => task.emit('token')));
  });
  worker.start();
  const task = await client.enqueue(queue, queue, null, { maxAttempts: 1 });
  await assert.rejects(task.result(), /after its step connect has returned/);
  assert.deepEqual(await valuesOf(task), []);
});

for (const bound of [false, true]) {
  test(`output: a callback ${bound ? 'that is bound belongs to its step' : 'without its step cannot emit'}`, async (t) => {
    const { worker, queue } = makeWorker(t);
    const socket = new AsyncResource('socket');
    worker.handle(queue, async (_, task) => {
      const onToken = (): Promise<void> => task.emit('token');
      const branch = async (name: string): Promise<void> => {
        await task.emit(name);
        await task.step.run(name, async () => {
          await new Promise(setImmediate);
          await socket.runInAsyncScope(bound ? AsyncResource.bind(onToken) : onToken);
        });
        await task.emit(name);
      };
      await Promise.all(['a', 'b'].map(branch));
    });
    worker.start();
    const task = await client.enqueue(queue, queue, null, { maxAttempts: 1 });
    if (bound) assert.equal((await valuesOf(task)).length, 6);
    else await assert.rejects(task.result(), /outside the running step.*AsyncResource.bind/);
  });
}
