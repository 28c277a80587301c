// What a worker does with handlers that a shutdown or a timeout has overtaken, and what it logs about failures.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { RetryError, type TaskContext } from '../src/index';
import { client, forever, latch, makeWorker, noBackoff, until, useBroker } from './worker_setup';

useBroker();

for (const type of ['handler', 'batch', 'step']) {
  test(`a ${type} that returns because of a shutdown has not finished`, async (t) => {
    const { worker, queue } = makeWorker(t);
    const started = latch();
    const work = async ({ signal }: TaskContext): Promise<string> => {
      started.open();
      await once(signal, 'abort');
      return 'partial';
    };
    worker.handle('handler', (_, task) => work(task));
    worker.handle('step', (_, task) => task.step.run('a', () => work(task)));
    worker.handleBatch('batch', (items) => Promise.all(items.map(({ task }) => work(task)))).start();
    const task = await client.enqueue(queue, type);
    await started;
    await worker.stop();
    assert.equal((await client.get(task)).state, 'available');
    const successor = makeWorker(t, { queues: [queue] }).worker;
    successor.handle(type, (_, { step }) => step.run('a', () => 'complete')).start();
    assert.equal(await task.result(), 'complete');
  });
}

test('each interrupted single attempt is logged once', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  let started = 0;
  worker.use((_, next) => (started++, next()));
  worker
    .handle('returns', (_, { signal }) => once(signal, 'abort'))
    .handle('hangs', forever)
    .start();
  const tasks = await client.enqueueMany(['returns', 'hangs'].map((type) => ({ queue, type, maxAttempts: 1 })));
  await until(() => started === 2);
  await worker.stop();
  for (const { id } of tasks)
    assert.equal(lines.filter((line) => new RegExp(`${id}.*is dead.*shutdown`).test(line)).length, 1);
});

test('a retry and a refused outcome are logged once, with the attempt', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  worker.handle('a', (_, task) => {
    if (task.attempt === 1) throw new RetryError('busy', { delay: 1 });
    task.enqueue(queue, 'b', null, { key: 'k'.repeat(300) });
  });
  worker.start();
  const { id } = await client.wait(await client.enqueue(queue, 'a'));
  await worker.stop();
  assert.equal(lines.length, 2, lines.join('\n'));
  assert.match(lines[0]!, new RegExp(`${id} .a., attempt 1 .*${queue} and will be retried.*busy`));
  assert.match(lines[1]!, new RegExp(`${id} .a., attempt 2 .*${queue} and is dead.*key`));
});

test('a step does not start again beside its stuck body', async (t) => {
  const { worker, queue } = makeWorker(t);
  const end = latch();
  let bodies = 0;
  const body = (): unknown => (++bodies === 1 ? end : 'done');
  worker.handle('a', (_, { step }) => step.run('a', body, { timeout: '1s', ...noBackoff })).start();
  const task = await client.enqueue(queue, 'a', null, { maxAttempts: 1 });
  await until(() => worker.health.stuck === 1);
  assert.equal(bodies, 1);
  end.open();
  assert.equal(await task.result(), 'done');
  assert.equal(worker.health.stuck, 0);
});

test("a stuck body keeps its type's slot", async (t) => {
  const { worker, queue } = makeWorker(t);
  let runs = 0;
  worker.handle('a', (_, { step }) => step.run(`a${++runs}`, forever, { timeout: 1 }).catch(String), {
    concurrency: 1,
  });
  await client.enqueueMany([
    { queue, type: 'a' },
    { queue, type: 'a' },
  ]);
  await assert.rejects(worker.run(), { limit: 'maxStuck', message: /all slots of the type a/ });
  assert.equal(runs, 1);
});

test('a stop during the start takes no task, and a failed start is reported', async (t) => {
  const { worker, queue } = makeWorker(t);
  const task = await client.enqueue(queue, 'a');
  await Promise.all([worker.handle('a', String).run(), worker.stop()]);
  assert.equal((await client.get(task)).attempt, 0);
  const failing = makeWorker(t).worker.handle('a', String);
  failing.on('start', () => Promise.reject(new Error('no database'))).start();
  await failing.stop();
  await assert.rejects(failing.stopped, /no database/);
});

test('the size of a result is checked after middleware, which may replace it', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  worker.use((task, next) => next().then((result) => (task.group === 'offloaded' ? 'reference' : result)));
  worker.handle('a', () => Buffer.alloc(8 << 20)).start();
  assert.equal(await (await client.enqueue(queue, 'a', null, { group: 'offloaded' })).result(), 'reference');
  const { id } = await client.wait(await client.enqueue(queue, 'a'));
  assert.match(lines.join('\n'), new RegExp(`${id}.*is dead.*the result has`));
});
