// What is specific to promises and to the builder. tests/languages/cases/workflow_*.yaml has the shared behavior.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ChildFailed, defineTask, RejectError, Suspended, Workflow, type DurableSteps } from '../src/index';
import { crc32 } from '../src/steps/crc32';
import { fakeTask, TestQueue, waitForStep } from '../src/testing';
import { broker, client, latch, makeWorker, until, useBroker } from './worker_setup';

useBroker();

test('a suspension reaches middleware, but no catch block, hook, log or derived promise', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  const seen: unknown[] = [];
  worker.use((_, next) => next().catch((error: unknown) => seen.push(error instanceof Suspended && error.steps)));
  worker.on('failed', () => seen.push('hook'));
  worker.handle('a', async (_, { step }) => {
    // node:test fails on an unhandled rejection.
    const floating = step.waitForSignal('go').then(({ value }) => value);
    await step.sleep('nap', '1d').catch(() => seen.push('catch'));
    return floating;
  });
  worker.start();
  const task = await client.enqueue(queue, 'a');
  await waitForStep(client, task.id, 'nap');
  assert.deepEqual([seen, lines], [[['nap', 'go']], []]);
  await broker.advance('1d');
  assert.equal(await client.signal(task, 'go', 7), task.id);
  assert.equal(await task.result(), 7);
});

test('a suspension aborts the signal of the task', async (t) => {
  const { worker, queue } = makeWorker(t);
  const aborted = latch<unknown>();
  worker.handle('a', (_, { step, signal }) => {
    signal.addEventListener('abort', () => aborted.open(signal.reason));
    return step.sleep('nap', '1d');
  });
  worker.start();
  await client.enqueue(queue, 'a');
  assert.ok((await aborted) instanceof Suspended);
});

test('a race has the same winner after its loser has ended', async (t) => {
  const { worker, queue } = makeWorker(t);
  const winners: unknown[] = [];
  worker.handle('a', async (_, { step }) => {
    winners.push(
      await Promise.race([
        step.sleep('limit', '1h'),
        step.waitForSignal<string>('go').then(({ value }) => value.length),
      ]),
    );
    await step.sleep('later', '2h');
  });
  worker.start();
  const task = await client.enqueue(queue, 'a');
  await client.signal(task, 'go', 'x'.repeat(2000));
  await waitForStep(client, task.id, 'later');
  await broker.advance('2h');
  await task.result();
  assert.ok(winners.length >= 2);
  assert.deepEqual(new Set(winners), new Set([2000]));
});

test('a sleep that ends during a step body wins the race in every run', async (t) => {
  const { worker, queue } = makeWorker(t);
  const winners: unknown[] = [];
  const slow = latch<string>();
  worker.handle('a', async (_, { step }) => {
    winners.push(await Promise.race([step.run('slow', () => slow), step.sleep('limit', '5s').then(() => 'limit')]));
    await step.waitForSignal('go');
  });
  worker.start();
  const task = await client.enqueue(queue, 'a');
  await until(async () => (await client.getWorkflow(task.id)).steps.length);
  await broker.advance('6s');
  slow.open('slow');
  await waitForStep(client, task.id, 'go');
  await client.signal(task, 'go');
  await task.result();
  assert.deepEqual(winners, ['limit', 'limit']);
});

test('a failed child that is awaited late is no unhandled rejection, and a forgotten failure is not lost', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('bad', () => Promise.reject(new RejectError('no stock')));
  worker.handle('late', async (_, { step }) => {
    const child = step.call('child', 'bad');
    await step.waitForSignal('go');
    return child.catch((error: unknown) => error instanceof ChildFailed && [error.step, error.error.message]);
  });
  worker.handle('forgets', (_, { step }) => void step.run('a', () => Promise.reject(new RejectError('lost'))));
  worker.start();
  const task = await client.enqueue(queue, 'late');
  await until(async () => (await client.getWorkflow(task.id)).steps.some(({ state }) => state === 'failed'));
  await client.signal(task, 'go');
  assert.deepEqual(await task.result(), ['child', 'no stock']);
  await assert.rejects((await client.enqueue(queue, 'forgets')).result(), /lost/);
});

test('a map can feed a map, and run returns the decoded value the first time', async (t) => {
  const { worker, queue } = makeWorker(t);
  const double = defineTask<{ n: number }, { n: number }>(queue, 'double');
  worker.handle(double, ({ n }) => ({ n: 2 * n }));
  worker.handle('a', async (_, { step }) => [
    await step.map('second', double, step.map('first', double, [{ n: 1 }, { n: 2 }])),
    await step.run('object', () => ({ gone: undefined })).then(Object.keys),
    typeof (await step.run('nothing', () => undefined)),
  ]);
  worker.start();
  assert.deepEqual(await (await client.enqueue(queue, 'a')).result(), [[{ n: 4 }, { n: 8 }], [], 'undefined']);
});

test('an invalid first step rejects the task, even inside a try block', async (t) => {
  const { worker, queue } = makeWorker(t);
  const cases: [(step: DurableSteps) => PromiseLike<unknown>, RegExp][] = [
    [(step) => step.run('', () => assert.fail('the body ran')), /name: must be 1 to 256 bytes/],
    [(step) => step.run('a', 5 as never), /step a: body: must be a function/],
    [(step) => step.run('a', () => new Map()), /step a: result: is a Map/],
    [(step) => step.run('a', () => 1, { maxAttempts: 0 }), /step a: maxAttempts: must be from 1/],
    [(step) => step.run('a', () => 1, { retryPolicy: { jitter: 2 } }), /step a: retryPolicy.jitter/],
    [(step) => step.run('a', () => 1, { cost: { tokens: -1 } }), /step a: cost: 'tokens'/],
    [(step) => step.patched(''), /name: must be 1 to 256 bytes/],
    [(step) => step.select('a', { late: 5 as never }), /step a: cases.late: must be onSignal/],
    [(step) => step.sleep('a', 'soon'), /step a: duration: must be/],
    [(step) => step.waitForSignal('a', { timout: 1 } as never), /did you mean 'timeout'/],
    [(step) => step.call('a', 'child', 1, { priority: 11 }), /step a: .*priority/],
    [(step) => step.map('a', 'child', 'text'), /step a: items: must be an array/],
  ];
  worker.handle('a', (at: number, { step }) => cases[at]![0](step).then(undefined, () => 'caught')).start();
  for (const [at, [, message]] of cases.entries()) {
    const { deadReason, error } = await client.wait((await client.enqueue(queue, 'a', at)).id);
    assert.equal(deadReason, 'rejected');
    assert.match(error!.message, message);
  }
});

test('a reference cannot be formatted into a string', async () => {
  const flow = new Workflow('a', { queue: 'invalid' });
  assert.throws(() => flow.input.field('user.id'), /without dots/);
  flow.add('a', 'work', { path: `users/${String(flow.input.field('user').field('id'))}` });
  await assert.rejects(client.enqueueWorkflow(flow), /formatted into a string/);
});

test('the builder rejects misplaced references and unknown options', async () => {
  const flow = new Workflow('a', { queue: 'invalid' });
  const first = flow.add('first', 'work');
  const foreign = new Workflow('b', { queue: 'invalid' }).add('first', 'work');
  assert.throws(() => flow.add('b', 'work', { foreign }), /payload.foreign: the step 'first' belongs to another/);
  assert.throws(() => flow.add('b', 'work', 1, { dependsOn: ['first' as never] }), { field: 'dependsOn' });
  assert.throws(() => flow.add('b', 'work', 1, { depends_on: [] } as never), /did you mean 'dependsOn'/);
  await assert.rejects(client.enqueueWorkflow(flow, { output: foreign }), { field: 'output' });
  await assert.rejects(client.enqueueWorkflow(flow, { maxAttempts: 1 } as never), { field: 'maxAttempts' });
  flow.add('b', 'work', { list: [first] });
  await assert.rejects(client.enqueueWorkflow(flow), /'first' must be the payload of a step, or one of its top-level/);
});

test('the helpers without a broker point to TestBroker', async () => {
  await assert.rejects(fakeTask().step.sleep('a', 1), /use TestBroker/);
  await using queue = new TestQueue();
  await assert.rejects(queue.client.enqueueWorkflow(new Workflow('a', { queue: 'a' })), /use TestBroker/);
});

test('CRC-32 continues a checksum across an empty part', () => {
  assert.equal(
    ['1234', Buffer.alloc(0), Buffer.from('56789')].reduce((sum, part) => crc32(part, sum), 0),
    0xcbf43926,
  );
});
