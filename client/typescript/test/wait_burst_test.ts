// Waits that begin together share WaitTasks calls, and otherwise behave as single waits do.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Client, defineTask, PenstockError, type EnqueuedTask } from '../src/index';
import { broker, client, makeWorker, useBroker } from './worker_setup';

useBroker();

function enqueue(queue: string, count: number, type = 't'): Promise<EnqueuedTask[]> {
  return client.enqueueAll(Array.from({ length: count }, (_, payload) => ({ queue, type, payload })));
}

async function finishedTasks(t: TestContext, count: number): Promise<EnqueuedTask[]> {
  const { worker, queue } = makeWorker(t);
  worker.handle('t', (payload) => payload).start();
  const tasks = await enqueue(queue, count);
  await client.waitAll(tasks);
  return tasks;
}

/** Returns a function that counts the client's later calls of a method. */
function countCalls(t: TestContext): (method: string) => number {
  const { mock } = t.mock.method(client['calls'], 'ask');
  return (method) => mock.calls.filter((call) => call.arguments[0]!.path.endsWith(`/${method}`)).length;
}

test('Promise.all over many results takes a call per thousand tasks', async (t) => {
  const tasks = await finishedTasks(t, 1100);
  const calls = countCalls(t);
  assert.deepEqual(await Promise.all(tasks.map((task) => task.result())), [...tasks.keys()]);
  assert.deepEqual([calls('WaitTask'), calls('WaitTasks')], [16, 2]);
});

test('a few waits share no call, which could delay them', async (t) => {
  const tasks = await finishedTasks(t, 40);
  const calls = countCalls(t);
  await Promise.all(tasks.map((task) => task.result()));
  assert.deepEqual([calls('WaitTask'), calls('WaitTasks')], [40, 0]);
});

test('each wait of a burst has its own error', async (t) => {
  const tasks = await finishedTasks(t, 300);
  const [unfinished] = await enqueue('unserved', 1);
  const reason = new Error('no longer needed');
  const stop = new AbortController();
  const results = Promise.all(tasks.map((task) => task.result()));
  const failures = [
    assert.rejects(client.result(defineTask('q', 'other'), tasks[0]!), { code: 'FAILED_PRECONDITION' }),
    assert.rejects(client.result('no id'), { code: 'INVALID_ARGUMENT' }),
    assert.rejects(unfinished!.result({ timeout: 10 }), { code: 'DEADLINE_EXCEEDED', message: /not finished yet/ }),
    assert.rejects(unfinished!.result({ signal: stop.signal }), reason),
  ];
  stop.abort(reason);
  await Promise.all(failures);
  assert.equal((await results).length, 300);
});

test('a result does not wait for the other tasks of its burst, and close ends their waits', async (t) => {
  const { worker, queue } = makeWorker(t);
  const tasks = [...(await enqueue(queue, 300, 'unserved')), ...(await enqueue(queue, 1))];
  const own = new Client({ endpoint: broker.endpoint });
  const waits = tasks.map((task) => own.result(task));
  const settled = Promise.allSettled(waits);
  worker.handle('t', () => 'done').start();
  assert.equal(await Promise.race(waits), 'done');
  await own.close();
  const codes = (await settled).flatMap((each) => (each.status === 'rejected' ? [each.reason.code] : []));
  assert.deepEqual(codes, new Array(300).fill('CANCELLED'));
});

test('single calls take over from a shared call that fails', async (t) => {
  const tasks = await finishedTasks(t, 300);
  const calls = client['calls'];
  const ask = calls.ask.bind(calls);
  const failing: typeof ask = (method, ...rest) =>
    method.path.endsWith('/WaitTasks')
      ? Promise.reject(new PenstockError('UNAVAILABLE', 'disconnected'))
      : ask(method, ...rest);
  t.mock.method(calls, 'ask', failing);
  assert.deepEqual(await Promise.all(tasks.map((task) => task.result())), [...tasks.keys()]);
});
