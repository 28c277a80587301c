// Code changes, drains and releases. tests/languages/cases/workflow_deploys.yaml has the shared behavior.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { after, onSignal, Raw, RejectError, Snooze, Worker, type DurableSteps } from '../src/index';
import { waitForStep } from '../src/testing';
import { client, latch, makeWorker, stopOf, until, useBroker } from './worker_setup';

useBroker();

type Program = (step: DurableSteps) => unknown;

/** Runs `before` until it waits for the signal `go`, and then sends that signal to `edited`. */
async function deploy(t: TestContext, before: Program, edited: Program, value?: unknown) {
  const { worker, queue, lines } = makeWorker(t);
  let program = before;
  const deaths: string[] = [];
  worker.on('dead', ({ id }) => void deaths.push(id));
  worker.handle('echo', (item) => item);
  worker.handle('a', (_, { step }) => program(step)).start();
  const task = await client.enqueue(queue, 'a', null, { maxAttempts: 1 });
  await waitForStep(client, task.id, 'go');
  program = edited;
  await client.signal(task, 'go', value);
  return { task, lines, deaths, rollBack: () => (program = before) };
}

const original: Program = async (step) => {
  await step.select('choice', { soon: after(1), never: onSignal('never') });
  await step.map('all', 'echo', [1, 2]);
  await step.waitForSignal('go');
  return 'done';
};

let newBodies = 0;
const newStep = (step: DurableSteps) => step.run('new', () => ++newBodies);
const choose = (step: DurableSteps) => step.select('choice', { soon: after(1) });

async function* broken(): AsyncIterable<number> {
  yield 1;
  await Promise.reject(new Error('no database'));
}

const edits: [name: string, step: string, message: RegExp, program: Program][] = [
  ['a rejection before the first step', 'choice', /no field/, () => Promise.reject(new RejectError('no field'))],
  ['an unknown winner', 'choice', /winner soon/, (step) => step.select('choice', { other: after(1) })],
  [
    'a new step beside other items',
    'all',
    /items differ/,
    (step) => choose(step).then(() => Promise.all([newStep(step), step.map('all', 'echo', [2, 1])])),
  ],
  [
    'items that cannot be read',
    'all',
    /no database/,
    (step) => choose(step).then(() => step.map('all', 'echo', broken()).then(undefined, () => newStep(step))),
  ],
  [
    'a TypeError after the last stored step',
    'go',
    /TypeError: no currency/,
    async (step) => (await original(step), Promise.reject(new TypeError('no currency'))),
  ],
  [
    'a new deferred task',
    'all',
    /new step undo/,
    (step) => choose(step).then(() => step.defer('undo', 'echo').finally(() => newStep(step))),
  ],
];

for (const [name, step, message, program] of edits) {
  test(`${name} stops the workflow until a rollback`, async (t) => {
    const { task, lines, deaths, rollBack } = await deploy(t, original, program);
    const stop = await stopOf(task);
    assert.deepEqual([stop.reason, stop.step], ['mismatch', step]);
    assert.match(stop.message, message);
    assert.equal((await client.get(task)).error!.type, 'step');
    rollBack();
    assert.deepEqual([await task.result(), newBodies, deaths], ['done', 0, []]);
    assert.match(lines[0]!, new RegExp(`${task.id}.* stopped .*step ${step}`));
  });
}

const changedWaits: Record<string, Program> = {
  'another signal': (step) => Promise.all([step.waitForSignal('wait'), step.select('pick', { a: onSignal('a') })]),
  'another case': (step) =>
    Promise.all([step.waitForSignal('wait', { signalName: 'b' }), step.select('pick', { a: onSignal('c') })]),
};

for (const [name, waits] of Object.entries(changedWaits)) {
  test(`a running wait with ${name} stops the workflow`, async (t) => {
    const before: Program = (step) =>
      Promise.all([
        step.waitForSignal('go'),
        step.waitForSignal('wait', { signalName: 'b' }),
        step.select('pick', { a: onSignal('a') }),
      ]);
    const { task } = await deploy(t, before, (step) => Promise.all([step.waitForSignal('go'), waits(step)]));
    assert.match((await stopOf(task)).message, /step wait: it waits for the signal b|step pick: its cases differ/);
  });
}

test("a step's TypeError is no mismatch", async (t) => {
  const fails: Program = async (step) => (
    await original(step),
    step.run('a', () => Promise.reject(new TypeError('x')))
  );
  assert.equal((await client.wait((await deploy(t, original, fails)).task.id)).state, 'dead');
});

test('a snooze before the first step is no mismatch', async (t) => {
  const { task } = await deploy(t, original, () => Promise.reject(new Snooze('1h')));
  await until(async () => (await client.get(task)).state === 'retryable');
});

test('the iterator of a map can call steps, and a callback can call one late', async (t) => {
  const program: Program = async (step) => {
    async function* pages(): AsyncIterable<number> {
      for (const page of [1, 2]) yield await step.run(`page${page}`, () => page);
    }
    await new Promise((resolve) => setTimeout(() => resolve(step.run('late', () => 0)), 20));
    return [await step.map('all', 'echo', pages()), (await step.waitForSignal('go')).value];
  };
  const { task, lines } = await deploy(t, program, program, 3);
  assert.deepEqual([await task.result(), lines], [[[1, 2], 3], []]);
});

test('an undecodable signal stops the workflow unless the handler catches the error', async (t) => {
  const invalid = new Raw('{', 'application/json');
  const wait = (step: DurableSteps) => step.waitForSignal('go');
  const stopped = await deploy(t, wait, wait, invalid);
  assert.match((await stopOf(stopped.task)).message, /cannot be decoded.*--from go/);
  const caught = await deploy(t, wait, (step) => wait(step).catch(() => step.run('skip', () => 'skipped')), invalid);
  assert.equal(await caught.task.result(), 'skipped');
});

test('a task of a batch stops if the handler does not replay its steps', async (t) => {
  const { worker, queue } = makeWorker(t);
  let waits = true;
  worker.handleBatch('a', (items) => items.map(({ task }) => waits && task.step.waitForSignal('go'))).start();
  const task = await client.enqueue(queue, 'a');
  await waitForStep(client, task.id, 'go');
  waits = false;
  await client.signal(task, 'go');
  assert.equal((await stopOf(task)).step, 'go');
});

test('a drain stores the body in flight and the caught failure, and starts no further body', async (t) => {
  const bodies: string[] = [];
  const [started, draining] = [latch(), latch()];
  const program: Program = async (step) => {
    const charge = async () => (bodies.push('charge'), started.open(), await draining, assert.fail());
    await step.run('charge', charge).catch(() => step.run('refund', () => bodies.push('refund')));
  };
  const { worker, queue } = makeWorker(t, { drainGrace: '1h' });
  worker.handle('a', (_, { step }) => program(step)).start();
  const task = await client.enqueue(queue, 'a', null, { maxAttempts: 1 });
  await started;
  await Promise.all([worker.stop(), draining.open()]);
  assert.deepEqual([bodies, (await client.get(task)).state], [['charge'], 'available']);
  makeWorker(t, { queues: [queue] })
    .worker.handle('a', (_, { step }) => program(step))
    .start();
  await task.result();
  assert.deepEqual(bodies, ['charge', 'refund']);
});

test('the environment names the release, and a bulk job changes it', async (t) => {
  process.env['PENSTOCK_RELEASE'] = ' v1\n';
  const { worker, queue } = makeWorker(t);
  delete process.env['PENSTOCK_RELEASE'];
  worker.handle('a', (_, { step }) => step.waitForSignal('go')).start();
  const task = await client.enqueue(queue, 'a');
  await waitForStep(client, task.id, 'go');
  assert.deepEqual((await client.queues.get(queue)).stats!.releases, [{ release: 'v1', tasks: 1, workers: 1 }]);
  const job = await client.bulk.start({ action: 'set_release', targetRelease: 'v2', filter: { queue, release: 'v1' } });
  await client.bulk.wait(job.id);
  assert.equal((await client.get(task)).release, 'v2');
});

test('invalid release settings are refused', (t) => {
  assert.throws(() => new Worker({ release: 'v 1' }), { field: 'release' });
  assert.throws(() => new Worker({ release: '', retiring: true }), /requires a release/);
  process.env['PENSTOCK_RETIRING'] = 'yes';
  t.after(() => delete process.env['PENSTOCK_RETIRING']);
  assert.throws(() => new Worker({ release: 'v1' }), { field: 'PENSTOCK_RETIRING' });
});
