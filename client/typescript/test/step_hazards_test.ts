// Mistakes in durable handlers that would otherwise lose or repeat work silently.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Release, RetryError, Snooze, type DurableSteps } from '../src/index';
import { waitForStep } from '../src/testing';
import { broker, client, makeWorker, noBackoff, until, useBroker, warningsIn } from './worker_setup';

useBroker();

type Program = (step: DurableSteps, run: number) => unknown;

async function start(t: TestContext, program: Program) {
  const { worker, queue, lines } = makeWorker(t);
  let runs = 0;
  worker
    .handle('echo', (value) => value)
    .handle('a', (_, { step }) => program(step, ++runs))
    .start();
  return { task: await client.enqueue(queue, 'a', null, noBackoff), lines };
}

const declined = new Error('declined');
const replayOnce = (run: number) => (run === 1 ? Promise.reject(new Release()) : undefined);
const cases: [name: string, warnings: string[], program: Program][] = [
  ['a forgotten await', ['unawaited-step'], (step) => void step.sleep('nap', '1h')],
  ['a detached branch', ['unawaited-step'], (step) => void step.run('a', () => 1).then(() => step.run('b', () => 2))],
  ['a listener', [], (step) => void step.waitForSignal('stop').then(String)],
  ['a lost race', [], (step) => Promise.race([step.call('slow', 'unhandled'), step.run('a', () => 1)])],
  ['a renamed step', ['renamed-step'], (step, run) => step.run(`charge${run}`, () => 1).then(() => replayOnce(run))],
  [
    'an added step',
    [],
    async (step, run) => {
      if (run > 1) await step.run('check', () => 1);
      await step.run('charge', () => 1);
      await replayOnce(run);
    },
  ],
  [
    "a test of an error's identity",
    ['replay-diverged'],
    async (step, run) => {
      const error = await step.run('charge', () => Promise.reject(declined)).catch((thrown: unknown) => thrown);
      if (error === declined) await step.run('refund', () => 1);
      await replayOnce(run);
    },
  ],
];

for (const [name, warnings, program] of cases) {
  test(`the warnings for ${name}`, async (t) => {
    const { task, lines } = await start(t, program);
    await task.result();
    assert.deepEqual(warningsIn(lines), warnings);
  });
}

test('the loser of a race behind callbacks warns when it takes a signal', async (t) => {
  const { task, lines } = await start(t, async (step) => {
    await new Promise((resolve) => {
      for (const name of ['yes', 'no']) void step.waitForSignal(name).then(() => resolve(name));
    });
    await step.waitForSignal('end');
  });
  await client.signal(task, 'yes');
  await waitForStep(client, task.id, 'end');
  assert.deepEqual(warningsIn(lines), []);
  await client.signal(task, 'no');
  await until(() => warningsIn(lines).includes('abandoned-wait'));
});

test('a suspension warns if it skips a release', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  const lock = { release: () => 0 };
  worker.handle('leaks', async (_, { step }) => {
    try {
      await step.waitForSignal('go');
    } finally {
      lock.release();
    }
  });
  worker.handle('durable', async (_, { step }) => {
    try {
      await step.waitForSignal('go');
    } finally {
      await step.run('release', () => lock.release());
    }
  });
  worker.start();
  for (const type of ['durable', 'leaks']) {
    const { id } = await client.enqueue(queue, type);
    await until(async () => (await client.get(id)).state === 'blocked');
    assert.deepEqual(warningsIn(lines), type === 'leaks' ? ['cleanup-at-suspension'] : []);
  }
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
