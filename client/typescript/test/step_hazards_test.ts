// Mistakes in durable handlers, and the retries of their steps.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { RejectError, Release, RetryError, Snooze, type DurableSteps, type TaskOptions } from '../src/index';
import { waitForStep } from '../src/testing';
import { broker, client, latch, makeWorker, noBackoff, stopOf, until, useBroker } from './worker_setup';

useBroker();

type Program = (step: DurableSteps, run: number) => unknown;

async function start(t: TestContext, program: Program, options: TaskOptions = noBackoff) {
  const { worker, queue } = makeWorker(t);
  let runs = 0;
  worker
    .handle('echo', (value) => value)
    .handle('a', (_, { step }) => program(step, ++runs))
    .start();
  return { task: await client.enqueue(queue, 'a', null, options) };
}

const unawaited: Record<string, Program> = {
  'a call': (step) => void step.call('mail', 'unserved'),
  'a map': (step) => void step.map('mail', 'unserved', [1]),
  'an async callback': (step) => ['mail'].forEach((name) => void (async () => await step.call(name, 'unserved'))()),
};

for (const [name, program] of Object.entries(unawaited)) {
  test(`a handler that returns without awaiting ${name} fails its attempt`, async (t) => {
    const { task } = await start(t, program, { maxAttempts: 1 });
    await assert.rejects(task.result(), /returned before step mail had ended/);
  });
}

const abandoned: Record<string, Program> = {
  'a listener': (step) => void step.waitForSignal('stop').then(String),
  'a call that lost a race': (step) => Promise.race([step.call('slow', 'unserved'), step.run('a', () => 1)]),
  'a map that lost a race': (step) => Promise.race([step.map('slow', 'unserved', [1]), step.run('a', () => 1)]),
};

for (const [name, program] of Object.entries(abandoned)) {
  test(`a handler completes despite ${name}`, async (t) => {
    await (await start(t, program, { maxAttempts: 1 })).task.result();
  });
}

test('a step inside a body is refused before it starts', async (t) => {
  const { task } = await start(t, (step) => step.run('outer', () => step.run('inner', () => assert.fail())));
  await assert.rejects(task.result(), /step inner: it is nested in step outer/);
});

test('a native timeout around a wait is refused', async (t) => {
  const program: Program = (step) => Promise.race([step.waitForSignal('go'), setTimeout(1e6, 0, { ref: false })]);
  const stop = await stopOf((await start(t, program)).task);
  assert.deepEqual([stop.reason, stop.step], ['invalid_step', 'go']);
  assert.match(stop.message, /timer or I\/O.*step\.select/);
});

test('a branch that waits for a lock of another branch is suspended', async (t) => {
  const { task } = await start(t, (step) => {
    const lock = latch();
    const first = () => step.waitForSignal('go').then(() => (lock.open(), 1));
    return Promise.all([first(), lock.then(() => step.run('second', () => 2))]);
  });
  await waitForStep(client, task.id, 'go', { timeout: '2m' });
  await client.signal(task, 'go');
  assert.deepEqual(await task.result(), [1, 2]);
});

test('the body after the last allowed step does not run', async (t) => {
  let bodies = 0;
  const { task } = await start(t, async (step) => {
    await Promise.all(Array.from({ length: 1000 }, (_, at) => step.run(`a${at}`, () => ++bodies)));
    await step.run('last', () => ++bodies);
  });
  await assert.rejects(task.result(), /step last: .*step limit/);
  assert.equal(bodies, 1000);
});

test('a single attempt starts again after a snooze, but not after a rejection', async (t) => {
  const errors = [new Snooze(0), new RejectError('declined'), new Error('ran again')];
  const { task } = await start(t, async (step, run) => {
    const error = await step
      .run('a', () => Promise.reject(errors.shift()), { maxAttempts: 1 })
      .catch((thrown: Error) => thrown);
    if (error instanceof Snooze) throw error;
    if (run === 2) throw new Release();
    return error.message;
  });
  assert.equal(await task.result(), 'declined');
});

test('children get their arguments as they were at the call', async (t) => {
  const { task } = await start(t, async (step) => {
    const [items, bytes] = [[1, 2], Buffer.from('abc')];
    const results = Promise.all([step.map('map', 'echo', items), step.call('call', 'echo', bytes).then(String)]);
    items.length = 0;
    bytes.fill(0);
    return results;
  });
  assert.deepEqual(await task.result(), [[1, 2], 'abc']);
});

test("a snooze or release uses none of a step's attempts", async (t) => {
  const errors = [new Error('busy'), new Snooze(0), new Release()];
  const body = () => (errors.length > 0 ? Promise.reject(errors.shift()) : 'done');
  const { task } = await start(t, (step) => step.run('a', body, { maxAttempts: 2, ...noBackoff }));
  assert.equal(await task.result(), 'done');
});

test("the delay of a RetryError replaces a step's backoff", async (t) => {
  const { task } = await start(t, (step) =>
    step.run(
      'a',
      ({ attempt }) => (attempt === 1 ? Promise.reject(new RetryError('429', { delay: '1h' })) : attempt),
      noBackoff,
    ),
  );
  await until(async () => (await client.get(task.id)).state === 'blocked');
  await broker.advance('1h');
  assert.equal(await task.result(), 2);
});
