// Handlers, options and brokers that misbehave.
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import { Raw, RejectError, RetryError, Snooze, Worker } from '../src/index';
import { TestBroker } from '../src/testing';
import { broker, client, forever, latch, makeWorker, noBackoff, until, useBroker } from './worker_setup';

useBroker('--limits.message=128KiB', '--limits.payload=32KiB', '--limits.result=32KiB', '--limits.checkpoint=32KiB');

const many = (queue: string, type: string, length: number) =>
  client.enqueueMany(Array.from({ length }, (_, payload) => ({ queue, type, payload })));

test('unknown options are rejected with the right name', async () => {
  const worker = new Worker({ queues: ['a'] });
  const handler = (): never[] => [];
  const cases: [() => unknown, RegExp][] = [
    [() => worker.handle('a', handler, { concurency: 1 } as never), /did you mean 'concurrency'/],
    [() => worker.handle('a', handler, { maxSize: 1 } as never), /maxSize: unknown/],
    [() => worker.handleBatch('a', handler, { max_wait: 1 } as never), /'maxWait'/],
    [() => worker.handleBatch('a', handler, { sandboxed: true } as never), /sandboxed: unknown/],
    [
      () => worker.handle('a', handler, { periodic: { cron: '@daily', tz: 'UTC' } as never }),
      /periodic.tz.*'timeZone'/,
    ],
    [() => worker.on('completed' as never, handler as never), /start, stop, failed, dead/],
    [() => new Worker({ lockDuration: 1 } as never), /'lease'/],
    [() => new Worker({ sandbox: { maxTask: 1 } as never }), /sandbox.maxTask.*'maxTasks'/],
    [() => new Worker({ sandbox: { maxMemory: 512 } }), /'512MiB'/],
    [() => new Worker({ prefetch: -1 }), /prefetch/],
    [() => new Worker({ log: console as never }), /'logger'/],
    [() => new Worker().handle('a', handler).start(), /queues: is required/],
    [() => new RetryError('x', { countdown: 1 } as never), /'delay'/],
    [() => new Snooze(1, { col: 'type' } as never), /'cool'/],
  ];
  for (const [call, message] of cases) assert.throws(call, { code: 'INVALID_ARGUMENT', message });
  await assert.rejects(TestBroker.start({ stillclock: true } as never), /'stillClock'/);
});

test('a handler that is registered by name gets {} for an empty payload', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('clean', ({ days = 7 }) => days).start();
  for (const payload of [undefined, {}]) {
    assert.equal(await (await client.enqueue(queue, 'clean', payload, { maxAttempts: 1 })).result(), 7);
  }
});

test('every attempt starts with a fresh async context', async (t) => {
  const { worker, queue } = makeWorker(t);
  const tenant = new AsyncLocalStorage<string>();
  const visit = (): string => {
    const found = tenant.getStore() ?? 'fresh';
    tenant.enterWith('leaked');
    return found;
  };
  worker.handle('sync', visit).handle('async', async () => visit());
  worker.handleBatch('batch', (tasks) => Array(tasks.length).fill(visit()), { maxSize: 2 }).start();
  for (const type of ['sync', 'async', 'batch']) {
    const results = await Promise.all((await many(queue, type, 40)).map((task) => task.result()));
    assert.deepEqual(new Set(results), new Set(['fresh']), type);
  }
});

test('a result that cannot be stored runs its handler once', async (t) => {
  const { worker, queue } = makeWorker(t);
  const results = [new Map(), 'x'.repeat(40_000), new Raw('x', 'y'.repeat(200))];
  worker.handle('work', (n) => results[n]).start();
  for (const n of results.keys()) {
    const { deadReason, attempt } = await client.wait((await client.enqueue(queue, 'work', n, noBackoff)).id);
    assert.deepEqual([deadReason, attempt], ['rejected', 1]);
  }
});

test('whatever is thrown fails one attempt, with its content readable', async (t) => {
  const { worker, queue, lines } = makeWorker(t, { concurrency: 1 });
  const circular = new Error('circular');
  circular.cause = new Error('inner', { cause: circular });
  const revoked = Proxy.revocable({}, {});
  revoked.revoke();
  const cases: [unknown, RegExp][] = [
    [runInNewContext('new TypeError("other realm")'), /^TypeError: other realm/],
    [{ status: 429, body: { retry: true } }, /status: 429.*retry: true/],
    [`${'long '.repeat(20)}end`, /long end/],
    [undefined, /undefined/],
    [Symbol('odd'), /Symbol\(odd\)/],
    [Object.create(null), /null prototype/],
    [revoked.proxy, /Revoked Proxy/],
    [circular, /circular.*caused by Error: inner/s],
    [new Error('outer', { cause: { code: 7 } }), /caused by object: \{ code: 7 \}/],
    [new AggregateError([new Error('first'), new Error('second')]), /first.*second/s],
    [Object.assign(new Error(), { message: { field: 'name' } }), /field: 'name'/],
    [Object.defineProperty(new RangeError(), 'message', { get: () => assert.fail() }), /^RangeError: \(unreadable\)/],
    [new DOMException('too slow', 'TimeoutError'), /^TimeoutError: too slow/],
    [new Error('half \ud83d pair'), /half . pair/],
    [new Error(`begin ${'ü'.repeat(200_000)} end`), /begin.*end.*worker_faults_test/s],
  ];
  worker.handle('throw', (n) => {
    throw cases[n]![0];
  });
  worker.start();
  for (const [n, [, expected]] of cases.entries()) {
    const { error } = await client.wait((await client.enqueue(queue, 'throw', n, { maxAttempts: 1 })).id);
    assert.match(`${error!.type}: ${error!.message}\n${error!.detail}`, expected);
  }
  assert.equal(lines.length, cases.length);
  assert.ok(lines.every((line) => line.length < 10_000));
});

test('a throwing logger and broken thenables cost no slot', async (t) => {
  const printed = t.mock.method(console, 'error', () => undefined);
  const { worker, queue } = makeWorker(t, { concurrency: 1, log: () => assert.fail('disk full') });
  worker.handle('throws', () => ({ then: () => assert.fail('broken') }));
  worker.handle('twice', () => ({ then: (resolve: (n: number) => void) => [1, 2].forEach(resolve) })).start();
  await assert.rejects((await client.enqueue(queue, 'throws', 1, { maxAttempts: 1 })).result(), /broken/);
  for (const task of await many(queue, 'twice', 2)) assert.equal(await task.result(), 1);
  assert.match(printed.mock.calls[0]!.arguments[0], /the logger failed: disk full/);
});

test('an AggregateError of rejections rejects the task', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('any', () => Promise.any([Promise.reject(new RejectError('no'))])).start();
  assert.equal((await client.wait((await client.enqueue(queue, 'any', 1, noBackoff)).id)).deadReason, 'rejected');
});

test('the middleware of a batch exits in reverse order, and may end a task alone', async (t) => {
  const { worker, queue } = makeWorker(t);
  const events: string[] = [];
  worker.use(async ({ payloadBytes }, next) => {
    if (String(payloadBytes) === '1') return 'skipped';
    events.push(`enter ${payloadBytes}`);
    return next().finally(() => events.push(`exit ${payloadBytes}`));
  });
  worker.handleBatch('rows', (rows) => rows.map(({ payload }) => payload), { maxSize: 3, maxWait: '10s' }).start();
  assert.deepEqual(await Promise.all((await many(queue, 'rows', 3)).map((task) => task.result())), [0, 'skipped', 2]);
  assert.deepEqual(events, ['enter 0', 'enter 2', 'exit 2', 'exit 0']);
});

test('a stuck slot is replaced, and one more stuck handler stops the worker', async (t) => {
  const { worker, queue } = makeWorker(t, { concurrency: 1, drainGrace: '30d' });
  worker.handle('work', (hangs) => (hangs ? forever() : 'done')).start();
  const hang = () => client.enqueue(queue, 'work', true, { runTimeout: 20, maxAttempts: 1 });
  await hang();
  assert.equal(await (await client.enqueue(queue, 'work', false)).result(), 'done');
  assert.deepEqual(worker.health, { state: 'running', connected: true, running: 0, stuck: 1 });
  await hang();
  await assert.rejects(worker.stopped, { limit: 'maxStuck', message: /stuck/ });
  assert.deepEqual(worker.health, { state: 'failed', connected: false, running: 0, stuck: 2 });
});

test('results, logs and checkpoints arrive within a small limits.message', async (t) => {
  const { worker, queue, lines } = makeWorker(t, { concurrency: 20 });
  const large = 'x'.repeat(30_000);
  worker.handleBatch(
    'rows',
    (rows) =>
      rows.map(({ task }) => {
        for (let i = 0; i < 10; i++) task.log(large);
        task.saveCheckpoint(large);
        return large;
      }),
    { maxWait: '10s' },
  );
  worker.start();
  for (const task of await many(queue, 'rows', 20)) {
    assert.equal(await task.result(), large);
    assert.equal((await client.log(task.id)).lines.length, 10);
  }
  assert.deepEqual(lines, []);
});

test('follow-up tasks that can never fit fail their task once', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('fan', (_, task) => {
    for (let i = 0; i < 10; i++) task.enqueue(queue, 'next', 'x'.repeat(30_000));
  });
  worker.start();
  const { attempt, error } = await client.wait((await client.enqueue(queue, 'fan')).id);
  assert.equal(attempt, 1);
  assert.match(error!.message, /limits.message of 131072/);
});

test('a busy worker hands a prefetched task back and does not take it again', async (t) => {
  const concurrency = 100;
  const { worker, queue } = makeWorker(t, { concurrency });
  const release = latch();
  let started = 0;
  worker.handle('work', (payload) => payload === 'long' && (started++, release));
  // Short tasks make the worker ask for many more than it has slots.
  await many(queue, 'work', 2000);
  await client.enqueueMany(Array.from({ length: concurrency }, () => ({ queue, type: 'work', payload: 'long' })));
  const waiting = await client.enqueue(queue, 'work');
  worker.start();
  await until(() => started === concurrency);
  await until(async () => (await client.get(waiting.id)).state === 'available');
  assert.equal((await client.get((await client.enqueue(queue, 'work')).id)).state, 'available');
  release.open();
  await waiting.result();
});

test('a draining worker reconnects to report its last task', async (t) => {
  const { worker, queue } = makeWorker(t, { drainGrace: '1h' });
  const [started, release] = [latch(), latch()];
  worker.handle('long', () => (started.open(), release)).start();
  const task = await client.enqueue(queue, 'long', 1, { maxAttempts: 1 });
  await started;
  const stopped = worker.stop();
  await broker.stop();
  await broker.restart();
  await until(async () => JSON.stringify(await client.call('AdminService.ListWorkers')).includes('"connected":true'));
  release.open();
  await stopped;
  assert.equal((await client.get(task.id)).state, 'completed');
});

test('middleware in the style of Express does not complete a task whose handler fails', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.use(((_: unknown, next: () => unknown) => void next()) as never);
  worker.handle('fail', () => Promise.reject(new RejectError('declined'))).start();
  await assert.rejects((await client.enqueue(queue, 'fail')).result(), /declined/);
});

test('promises among the results of a batch decide their own tasks', async (t) => {
  const { worker, queue } = makeWorker(t);
  const results = () => [Promise.resolve('sent'), Promise.reject(new RejectError('declined'))];
  worker.handleBatch('send', results, { maxSize: 2, maxWait: '10s' }).start();
  const [first, second] = await client.enqueueMany([1, 2].map((payload) => ({ queue, type: 'send', payload })));
  assert.equal(await first!.result(), 'sent');
  await assert.rejects(second!.result(), /declined/);
});
