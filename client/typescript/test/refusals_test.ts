// Options and values that would silently do harm are rejected before anything is sent.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client, defineTask, Worker, Workflow, type TaskOptions } from '../src/index';
import { fakeTask } from '../src/testing';
import { client, makeWorker, useBroker } from './worker_setup';

useBroker();

class Money {
  constructor(readonly cents: number) {}
  get euros(): number {
    return this.cents / 100;
  }
}

class Row {
  id = 1;
}

const changingValues = [new Date(0), new Money(1), new URL('https://example.org'), new Map(), new Set()];

test('a cache key needs a definition without arguments', async () => {
  const cache = { ttl: '1m', key: 'statement' };
  defineTask('q', 'a', { cache }).with();
  // @ts-expect-error -- the compiler knows the parameters
  assert.throws(() => defineTask<{ user: string }>('q', 'a', { cache }).with({ user: 'ann' }), { field: 'cache.key' });
  const options: TaskOptions = { cache };
  const statement = defineTask<{ user: string }>('q', 'a', options);
  statement.with({ user: 'ann' }, { cache: { key: 'ann' } });
  statement.with({ user: 'ann' }, { cache: null });
  const flow = new Workflow('flow', { queue: 'q', cache });
  assert.throws(() => flow.add('one', statement, flow.input as never), { field: 'cache.key' });
  assert.throws(() => flow.map('all', 'a', flow.input as never, { cache }), { field: 'cache.key' });
  flow.sleep('nap', 0);
  await assert.rejects(client.enqueueWorkflow(flow, { input: { user: 'ann' } as never }), { field: 'cache.key' });
});

test('ambiguous times, timestamps as delays and zero values are rejected', async () => {
  const invalid: TaskOptions[] = [
    { runTime: '2090-01-31T12:00:00' },
    { runTime: '2090-01-31' },
    { runTime: 'Jan 31 2090 12:00' },
    { delay: Date.now() },
    { expireTime: new Date(0) },
    { runTimeout: 0 },
    { lifeTimeout: 0 },
    { startWithin: 0 },
    { uniqueKey: '' },
  ];
  for (const options of invalid) {
    const field = new RegExp(`^${Object.keys(options)[0]}`);
    await assert.rejects(client.enqueue('q', 'a', null, options), { field });
    assert.throws(() => defineTask('q', 'a', options), { field });
    assert.throws(() => fakeTask().enqueue('q', 'a', null, options), { field });
  }
  await client.enqueue('q', 'a', null, { runTime: '2090-01-31T12:00:00.5-05:00' });
  await client.enqueue('q', 'a', null, { delay: '9000d' });
  assert.throws(() => new Client({ inFlightBytes: 0 }), { field: 'inFlightBytes' });
});

test('an empty condition does not widen a bulk job or a deletion', async () => {
  for (const condition of [{ group: undefined }, { workflows: false }, { startCreateTime: new Date(0) }]) {
    const spec = { action: 'cancel', filter: { queue: 'q', ...condition } } as const;
    await assert.rejects(client.bulk.start(spec), { field: `filter.${Object.keys(condition)[0]}` });
  }
  await assert.rejects(client.delete({ queue: 'q', uniqueKey: 'k', group: undefined }), { field: 'group' });
});

test('timeout is no option of a task', async () => {
  const options = { timeout: '2h' } as object;
  const definition = defineTask('q', 'a');
  const task = { queue: 'q', type: 'a', ...options };
  const times = { interval: '1h' };
  const uses: (() => unknown)[] = [
    () => defineTask('q', 'a', options),
    () => definition.with(undefined, options),
    () => fakeTask().enqueue('q', 'a', null, options),
    () => new Workflow('flow', { queue: 'q', ...options }),
    () => new Workflow('flow', { queue: 'q' }).add('a', 'a', null, options),
    () => new Worker().handle(definition, String, options),
    () => new Worker().handle(definition, String, { periodic: { ...times, ...options } }),
    () => client.enqueueMany([task]),
    () => client.enqueueIn(() => assert.fail(), task),
    () => client.schedules.upsert('s', { times, task }),
    () => client.schedules.upsert('s', { times, task: definition.with(), ...options }),
  ];
  for (const use of uses) await assert.rejects(Promise.resolve().then(use), /timeout: .*runTimeout/);
});

test('unknown fields cannot be rejected without a schema', () => {
  const worker = new Worker({ queues: ['q'] }).handle('a', String, { unknownFields: 'ignore' });
  assert.throws(() => worker.handle('b', ({ a }) => a, { unknownFields: 'reject' as never }), {
    field: 'unknownFields',
  });
});

test('the payload of a definition arrives with its declared type, or is rejected', async () => {
  const definition = defineTask<{ value: unknown }>('q', 'typed');
  for (const value of changingValues) {
    await assert.rejects(client.enqueue(definition.with({ value })), { field: 'payload.value' });
    assert.throws(() => fakeTask().enqueue(definition.with({ value: [value] }, { priority: 1 })), {
      field: 'payload.value[0]',
    });
  }
  await client.enqueue(definition.with({ value: new Row() }));
});

test("a step's result arrives with its type, or is rejected", async (t) => {
  const { worker, queue } = makeWorker(t);
  worker
    .handle('a', (at: number, { step }) => step.run('a', () => ({ value: changingValues[at] ?? new Row() })))
    .start();
  for (const payload of changingValues.keys()) {
    await assert.rejects(client.fetch({ queue, type: 'a', payload }), /rejected.*step a: result\.value: is a/);
  }
  assert.deepEqual((await client.fetch({ queue, type: 'a', payload: -1 })).value, { value: { id: 1 } });
});
