// Task definitions, periodic tasks, hooks, logs and health.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import pino from 'pino';
import { Client, currentTask, defineTask, Raw, RejectError, Snooze, Worker, type TaskContext } from '../src/index';
import { TestBroker } from '../src/testing';
import { broker, client, latch, makeWorker, noBackoff, until, useBroker } from './worker_setup';

useBroker();

function recordingLogger() {
  const records: ReturnType<typeof JSON.parse>[] = [];
  const options = { mixin: () => ({ taskId: currentTask()?.id }) };
  return { records, logger: pino(options, { write: (line) => records.push(JSON.parse(line)) }) };
}

test('definitions give handlers their queue and types, and follow-up tasks their options', async (t) => {
  const double = defineTask<{ n: number }, number>('math', 'double');
  const store = defineTask<{ n: number }>('storage', 'store', { tags: ['kept'] });
  const { worker } = makeWorker(t, { queues: undefined });
  const stored = latch<{ payload: { n: number }; task: TaskContext }>();
  worker.handle(double, ({ n }, task) => (task.enqueue(store.with({ n })), 2 * n));
  worker.handleBatch(store, (tasks) => tasks.map(stored.open)).start();
  assert.equal(await (await client.enqueue(double.with({ n: 4 }))).result(), 8);
  const { payload, task } = await stored;
  assert.deepEqual([payload, task.tags], [{ n: 4 }, ['kept']]);
  await client.wait(task.id);
  assert.throws(() => task.enqueue(store.with({ n: 1 })), /has ended/);
  // @ts-expect-error: the result must be a number
  new Worker().handle(double, () => 'text');
  // @ts-expect-error: the payload is required
  new Worker().handle(double, () => 1, { periodic: { cron: '@daily' } });
});

test('a periodic task is scheduled once the broker is up, and updated by the next deploy', async (t) => {
  const report = defineTask<{ days?: number }>('reports', 'report', { tags: ['nightly'] });
  const ran = latch<unknown>();
  const deploy = (interval: string): Worker => {
    const { worker } = makeWorker(t, { queues: undefined, lease: '12h' });
    worker.handle(report, (payload, task) => ran.open([payload, task.tags]), { periodic: { interval } }).start();
    return worker;
  };
  await broker.stop();
  deploy('1h');
  await broker.restart();
  await until(async () => (await client.schedules.list()).items.length);
  await broker.advance('1h');
  assert.deepEqual(await ran, [{}, ['nightly']]);
  await client.schedules.pause('reports/report');
  deploy('2h');
  await until(async () => (await client.schedules.get('reports/report')).times!.interval === 7_200_000);
  assert.equal((await client.schedules.get('reports/report')).paused, true);
});

test('an invalid periodic task fails the registration or the start', async (t) => {
  const { worker } = makeWorker(t);
  assert.throws(() => worker.handle('a', () => 1, { periodic: {} }), /either cron or interval/);
  assert.throws(() => worker.handle('a', () => 1, { periodic: { interval: 'daily' } }), /interval/);
  assert.throws(() => worker.handle('a', () => 1, { periodic: [{ cron: '@daily' }, { cron: '@hourly' }] }), /twice/);
  worker.handle('a', () => 1, { periodic: { cron: '61 * * * *' } });
  await assert.rejects(worker.run(), { code: 'INVALID_ARGUMENT', message: /periodic task queue\d+\/a: .*cron/ });
});

test('a worker without the permission for its periodic task logs the remedy and keeps working', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'penstock-periodic-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const token = `pst_${'a'.repeat(43)}`;
  const access = {
    rules: [{ who: ['app'], queues: ['mail'], rights: ['work', 'enqueue'] }],
    tokens: [{ who: 'app', sha256: createHash('sha256').update(token).digest('hex'), ends: '2099-01-01T00:00:00Z' }],
  };
  writeFileSync(join(directory, 'access.yaml'), JSON.stringify(access));
  await using guarded = await TestBroker.start({ options: ['--access.file', join(directory, 'access.yaml')] });
  await using producer = new Client({ endpoint: guarded.endpoint, token });
  const { worker, lines } = makeWorker(t, { endpoint: guarded.endpoint, token, queues: ['mail'] });
  const ran = latch();
  worker.handle('digest', () => ran.open(), { periodic: { cron: '@daily' } }).start();
  assert.match(await until(() => lines[0]), /periodic task mail\/digest: .*grant the permission/);
  await producer.enqueue('mail', 'digest');
  await ran;
  await worker.stop();
});

test('hooks run in order, and one that throws is logged', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  const events: string[] = [];
  worker.on('start', async () => events.push(await Promise.resolve('start')));
  worker.on('stop', () => events.push('stop')).on('stop', () => assert.fail('broken stop'));
  worker.on('failed', () => assert.fail('broken hook'));
  worker.on('failed', (task, error) => events.push(`failed ${task.attempt} ${error.message}`));
  worker.on('dead', async () => events.push((await client.get(currentTask()!.id)).state));
  let runs = 0;
  worker.handle('fail', () => Promise.reject(++runs === 1 ? new Snooze(-1) : new Error('no'))).start();
  await client.enqueue(queue, 'fail', 1, { maxAttempts: 2, ...noBackoff });
  await until(() => events.length === 4);
  await worker.stop();
  assert.deepEqual(events, ['start', 'failed 1 no', 'failed 2 no', 'dead', 'stop']);
  assert.match(lines.join('\n'), /the failed hook .* threw: .*broken hook.*a stop hook threw: .*broken stop/s);
});

test('rejections, unstorable results and timeouts reach the dead hook', async (t) => {
  const { worker, queue } = makeWorker(t, { maxStuck: 0 });
  const dead = new Map<string, string>();
  worker.on('dead', (task, error) => dead.set(task.type, error.name));
  worker.handle('reject', () => Promise.reject(new RejectError('no'))).handle('result', () => new Map());
  worker.handle('slow', (_, { signal }) => once(signal, 'abort')).start();
  await client.enqueueMany([
    { queue, type: 'reject' },
    { queue, type: 'result' },
    { queue, type: 'slow', runTimeout: 20, maxAttempts: 1 },
  ]);
  await until(() => dead.size === 3);
  assert.deepEqual(Object.fromEntries(dead), { reject: 'RejectError', result: 'RejectError', slow: 'TaskCancelled' });
  assert.deepEqual(worker.health, { state: 'running', connected: true, running: 0, stuck: 0 });
});

test('outcomes that the broker rejects as invalid reach the failed and dead hooks', async (t) => {
  const { worker, queue } = makeWorker(t);
  const events: Record<string, string[]> = {};
  for (const hook of ['failed', 'dead'] as const) {
    worker.on(hook, (task, error) => (events[task.type] ??= []).push(`${hook} ${task.attempt} ${error.name}`));
  }
  worker.handle('valid', (_, task) => task.enqueue(queue, 'next'));
  worker.handle('followUp', (_, task) => task.enqueue(queue, 'next', null, { delay: '100000d' }));
  worker.handle('result', () => new Raw('', 'ü'.repeat(100)));
  worker.handle('snooze', () => Promise.reject(new Snooze('100000d'))).start();
  const tasks = await client.enqueueMany(
    ['valid', 'followUp', 'result', 'snooze'].map((type) => ({ queue, type, maxAttempts: 2, ...noBackoff })),
  );
  const finished = await Promise.all(tasks.map((task) => client.wait(task)));
  assert.deepEqual(
    finished.map(({ attempts }) => attempts.at(-1)?.error?.type),
    [undefined, 'invalid outcome', 'invalid outcome', 'invalid outcome'],
  );
  await worker.stop();
  assert.deepEqual(events, {
    followUp: ['failed 1 RejectError', 'dead 1 RejectError'],
    result: ['failed 1 RejectError', 'dead 1 RejectError'],
    snooze: ['failed 1 Error', 'failed 2 Error', 'dead 2 Error'],
  });
});

test('a failed start hook fails the start before any task is taken', async (t) => {
  const { worker, queue } = makeWorker(t);
  const { id } = await client.enqueue(queue, 'a');
  worker.handle('a', () => 1).on('start', () => Promise.reject(new Error('no database')));
  await assert.rejects(worker.run(), /a start hook failed: no database/);
  assert.equal((await client.get(id)).state, 'available');
});

test('pino gets the task id, the error and its cause', async (t) => {
  const { logger, records } = recordingLogger();
  const { worker, queue } = makeWorker(t, { logger });
  worker.handle('fail', async () => {
    await new Promise(setImmediate);
    logger.info('inside');
    throw Object.assign(new TypeError('outer', { cause: new Error('inner') }), { code: 'E_TEST' });
  });
  worker.start();
  const { id } = await client.wait((await client.enqueue(queue, 'fail', 1, { maxAttempts: 1 })).id);
  assert.equal(records.find(({ msg }) => msg === 'inside').taskId, id);
  const { err, taskId, attempt } = records.find(({ level }) => level === 50);
  assert.deepEqual([taskId, attempt, err.type, err.message, err.code], [id, 1, 'TypeError', 'outer: inner', 'E_TEST']);
  assert.equal(currentTask(), undefined);
});

test('the probes follow the connection and the shutdown', async (t) => {
  const { logger, records } = recordingLogger();
  const { worker, queue } = makeWorker(t, { logger, healthAddress: '127.0.0.1:0', drainGrace: '1h' });
  const release = latch();
  worker.handle('wait', () => release).start();
  const { port } = await until(() => records.find((record) => record.port));
  const statuses = () =>
    Promise.all(
      ['healthz', 'readyz', 'other'].map(async (path) => (await fetch(`http://127.0.0.1:${port}/${path}`)).status),
    );
  const second = makeWorker(t, { healthAddress: `127.0.0.1:${port}` }).worker.handle('a', () => 1);
  await assert.rejects(second.run(), /healthAddress.*EADDRINUSE/);
  await until(() => worker.health.connected);
  assert.deepEqual(await statuses(), [200, 200, 404]);
  await broker.stop();
  await until(() => !worker.health.connected);
  assert.deepEqual(await statuses(), [200, 503, 404]);
  await broker.restart();
  await client.enqueue(queue, 'wait');
  await until(() => worker.health.running === 1);
  const stopped = worker.stop();
  assert.deepEqual(await statuses(), [200, 503, 404]);
  release.open();
  await stopped;
});

test('bound methods accept a task without a payload', async (t) => {
  const { worker, queue } = makeWorker(t);
  const service = {
    named: ({ limit = 3 }) => limit,
    optional: (limit = 4) => limit,
    value: (value: unknown) => [value],
  };
  for (const [type, method] of Object.entries(service)) worker.handle(type, method.bind(service) as never);
  worker.start();
  const run = async (type: string, payload?: null) =>
    (await client.enqueue(queue, type, payload, { maxAttempts: 1 })).result();
  assert.deepEqual([await run('named'), await run('optional', null), await run('value', null)], [3, 4, [null]]);
});
