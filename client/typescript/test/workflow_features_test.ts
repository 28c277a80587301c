// Workflows combined with the library's other features.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client, currentTask, RejectError, Workflow, type Codec } from '../src/index';
import { waitForStep } from '../src/testing';
import { broker, client, latch, makeWorker, noBackoff, until, useBroker } from './worker_setup';

useBroker('--limits.message=256KiB', '--limits.payload=64KiB', '--limits.result=64KiB');

const stepCount = async (id: string): Promise<number> => (await client.getWorkflow(id)).steps.length;

test("a sandboxed handler uses all steps through its worker's connection", async (t) => {
  const { worker, queue } = makeWorker(t, {
    sandbox: { module: join(__dirname, 'programs/durable_app.js'), maxTasks: 1 },
  });
  worker.handle('durable', () => assert.fail('not in the sandbox'), { sandboxed: true });
  worker.handle('echo', (value) => value ?? Promise.reject(new RejectError('no value'))).start();
  const task = await client.enqueue(queue, 'durable');
  await waitForStep(client, task.id, 'nap');
  await broker.advance('1h');
  await client.signal(task, 'go', 'hello');
  assert.deepEqual(await task.result(), { sameProcess: false, mapped: [1, null], called: 'hello' });
  const failing = await client.enqueue(queue, 'durable', { nap: 0 });
  await client.signal(failing, 'go', null);
  assert.equal((await client.wait(failing.id)).deadReason, 'child_failed');
});

test('a sandboxed handler is released between two steps of a drain', async (t) => {
  const module = join(__dirname, 'programs/durable_app.js');
  const { worker, queue } = makeWorker(t, { sandbox: { module }, drainGrace: '1h' });
  worker.handle('endless', () => assert.fail('not in the sandbox'), { sandboxed: true }).start();
  const task = await client.enqueue(queue, 'endless', 0, { maxAttempts: 1, runTimeout: '5s' });
  // Together, these steps exceed the run timeout.
  await until(async () => (await stepCount(task.id)) > 12);
  await worker.stop();
  assert.equal((await client.get(task)).state, 'available');
});

test('a new sandbox process tracks a durable handler from its start', async (t) => {
  const { worker, queue } = makeWorker(t, {
    sandbox: { module: join(__dirname, 'programs/durable_app.js'), maxTasks: 1 },
  });
  worker.handle('races', () => assert.fail('not in the sandbox'), { sandboxed: true }).start();
  assert.equal(await (await client.enqueue(queue, 'races')).result(), 1);
});

for (const catches of [true, false]) {
  test(`the tasks of a batch suspend and fail separately if its handler ${catches ? 'catches' : 'throws'}`, async (t) => {
    const { worker, queue } = makeWorker(t);
    const bodies: string[] = [];
    worker.handle('bad', () => Promise.reject(new RejectError('no stock')));
    worker.handleBatch('row', (rows) => {
      const results = rows.map(async ({ payload, task: { step } }) => {
        await step.run('note', () => bodies.push(payload));
        if (payload === 'waits') await step.waitForSignal('go');
        if (payload === 'fails') await step.call('child', 'bad');
        return payload;
      });
      return Promise.all(catches ? results.map((result) => result.catch((error: unknown) => error)) : results);
    });
    const [waits, fails, plain] = await client.enqueueMany(
      ['waits', 'fails', 'plain'].map((payload) => ({ queue, type: 'row', payload, maxAttempts: 1 })),
    );
    worker.start();
    assert.equal(await plain!.result(), 'plain');
    assert.equal((await client.wait(fails!.id)).deadReason, 'child_failed');
    await waitForStep(client, waits!.id, 'go');
    await client.signal(waits!, 'go');
    assert.equal(await waits!.result(), 'waits');
    assert.deepEqual(bodies.sort(), ['fails', 'plain', 'waits']);
  });
}

test('a step whose body ends during an outage is stored after the restart', async (t) => {
  const { worker, queue } = makeWorker(t);
  const [entered, stopped] = [latch(), latch<string>()];
  let bodies = 0;
  worker.handle('a', async (_, { step }) => {
    const value = await step.run('a', () => (bodies++, entered.open(), stopped));
    await step.waitForSignal('go');
    return value;
  });
  worker.start();
  const task = await client.enqueue(queue, 'a');
  await entered;
  await broker.stop();
  stopped.open('kept');
  const signalled = client.signal(task, 'go');
  await broker.restart();
  await signalled;
  assert.deepEqual([await task.result(), bodies], ['kept', 1]);
});

test('a failing branch waits for the body of another, and a new step postpones the dead hook', async (t) => {
  const { worker, queue } = makeWorker(t);
  const failed = latch();
  const events: string[] = [];
  let runs = 0;
  worker.on('dead', () => events.push('dead'));
  worker.handle('a', async (_, { step }) => {
    if (++runs === 1) throw new Error('before any step');
    const slow = step.run('slow', () => failed.then(() => events.push('body')));
    await Promise.all([slow, step.run('flaky', () => assert.equal(runs, 3))]).finally(failed.open);
  });
  worker.start();
  await (await client.enqueue(queue, 'a', 1, { ...noBackoff, maxAttempts: 2 })).result();
  await worker.stop();
  assert.deepEqual(events, ['body']);
});

test('a cancelled task starts no further step', async (t) => {
  const { worker, queue } = makeWorker(t);
  const entered = latch();
  let later = false;
  worker.handle('a', async (_, { step, signal }) => {
    await step.run('a', () => 1);
    entered.open();
    await once(signal, 'abort');
    await step.run('b', () => (later = true));
  });
  worker.start();
  const { id } = await client.enqueue(queue, 'a');
  await entered;
  await client.cancel(id);
  assert.deepEqual([(await client.wait(id)).state, later], ['cancelled', false]);
});

test('a body runs beside a wait that is not awaited yet, and no step starts after the suspension', async (t) => {
  const { worker, queue } = makeWorker(t);
  const [late, called] = [latch(), latch()];
  worker.handle('a', async (_, { step, id }) => {
    const approval = step.waitForSignal('go');
    await step.run('ask', () => until(() => stepCount(id)));
    await Promise.all([approval, late.then(() => (called.open(), step.run('late', () => 2)))]);
  });
  worker.start();
  const task = await client.enqueue(queue, 'a');
  await waitForStep(client, task.id, 'go');
  late.open();
  await called;
  assert.equal(await stepCount(task.id), 2);
  await client.signal(task, 'go');
  await task.result();
});

test('middleware can use steps, and the loser of a race does not suspend it', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.use(async ({ step, id }, next) => {
    await step.waitForSignal('allowed');
    return [await next(), await stepCount(id)];
  });
  worker.handle('a', (_, { step }) =>
    Promise.race([step.waitForSignal('never'), step.run('id', () => currentTask()!.id)]),
  );
  worker.start();
  const task = await client.enqueue(queue, 'a');
  await waitForStep(client, task.id, 'allowed');
  await client.signal(task, 'allowed');
  assert.deepEqual(await task.result(), [task.id, 3]);
});

test('a map fits its pages to limits.message, and resumes after its iterator has thrown', async (t) => {
  const { worker, queue } = makeWorker(t);
  let stored: number | undefined;
  async function* items(id: string): AsyncIterable<Buffer> {
    const reused = Buffer.alloc(60_000);
    for (let i = 0; i < 50; i++) {
      if (i === 25 && stored === undefined) {
        stored = (await client.getWorkflow(id)).steps[0]!.children;
        throw new Error('the cursor broke');
      }
      yield reused.fill(i);
    }
  }
  worker.handle('echo', (bytes) => bytes);
  worker
    .handle('a', async (_, { step, id }) => (await step.map('all', 'echo', items(id))).map((bytes) => bytes[0]))
    .start();
  assert.deepEqual(await (await client.enqueue(queue, 'a', 1, noBackoff)).result(), [...Array(50).keys()]);
  assert.deepEqual([stored, (await client.queues.get(queue)).stats!.enqueuedTotal], [24, 51]);
});

test('a graph with codecs works as a child, as a follow-up task and in a copied schedule', async (t) => {
  const byte: Codec<{ n: number }> = {
    contentType: 'application/x-byte',
    encode: ({ n }) => Uint8Array.of(n),
    decode: ([n]) => ({ n: n! }),
  };
  const codecs = { inc: { payload: byte, result: byte }, twice: { payload: byte, result: byte } };
  const { worker, queue } = makeWorker(t, { codecs });
  const flow = new Workflow('twice', { queue });
  flow.add('b', 'inc', flow.add('a', 'inc', flow.input));
  const twice = flow.define();
  const seen: number[] = [];
  worker.handle('inc', ({ n }) => (seen.push(n), { n: n + 1 }));
  worker.handle('a', async (_, task) => {
    task.enqueue(twice.with({ n: 100 }));
    return Promise.all([task.step.call('one', twice.with({ n: 1 })), task.step.map('many', twice, [{ n: 10 }])]);
  });
  worker.start();
  assert.deepEqual(await (await client.enqueue(queue, 'a')).result(), [{ n: 3 }, [{ n: 12 }]]);
  await until(() => seen.includes(101));

  await using typed = new Client({ endpoint: broker.endpoint, codecs });
  const times = { cron: '@yearly' };
  await typed.schedules.create(queue, { times, task: twice.with({ n: 50 }), paused: true });
  await client.schedules.update(queue, { task: (await client.schedules.get(queue)).task! });
  assert.deepEqual(await typed.result(twice, await typed.schedules.run(queue)), { n: 52 });
});

test('concurrent graphs pass through enqueue middleware, and an invalid one fails alone', async (t) => {
  const { worker, queue } = makeWorker(t);
  await using tenant = new Client({ endpoint: broker.endpoint });
  tenant.use((tasks, next) => next(tasks.map((task) => ({ ...task, group: 'acme' }))));
  const flow = new Workflow('who', { queue });
  flow.add('ask', 'who');
  const [first, , second] = await Promise.all([
    tenant.enqueueWorkflow(flow, { uniqueKey: 'a' }),
    assert.rejects(tenant.enqueueWorkflow(new Workflow('empty', { queue })), { field: 'workflow.steps' }),
    tenant.enqueueWorkflow(flow, { uniqueKey: 'a' }),
  ]);
  assert.deepEqual([second.id, second.duplicate], [first.id, true]);
  worker.handle('who', (_, { group, parent }) => [group, parent]).start();
  assert.deepEqual(await first.result(), ['acme', { taskId: first.id, step: 'ask' }]);
});

test('a bulk job deletes only the children of a parent, which then fails', async () => {
  const queue = 'unserved';
  const flow = new Workflow('parent', { queue });
  flow.add('child', 'work');
  const [parent, other] = [await client.enqueueWorkflow(flow), await client.enqueue(queue, 'work')];
  const { taskId } = await waitForStep(client, parent.id, 'child');
  assert.equal((await client.get(taskId)).parent?.taskId, parent.id);
  await client.bulk.wait((await client.bulk.start({ action: 'delete', filter: { queue, parent: parent.id } })).id);
  await assert.rejects(parent.result(), { code: 'ABORTED', message: /child failed/ });
  assert.equal((await client.get(other.id)).state, 'available');
  await assert.rejects(waitForStep(client, parent.id, 'child'), /is dead, and its step child is failed/);
});
