// What enqueue middleware adds reaches follow-up tasks, children and the steps of graphs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import {
  Client,
  currentTask,
  defineTask,
  RejectError,
  Workflow,
  type EnqueueMiddleware,
  type TaskContext,
} from '../src/index';
import { TestQueue } from '../src/testing';
import { broker, client, latch, makeWorker, noBackoff, until, useBroker, warningsIn } from './worker_setup';

useBroker();

const tenancy: EnqueueMiddleware = async (tasks, next) => {
  await setImmediate();
  const tenant = currentTask()?.headers['tenant'] ?? 'acme';
  return next(tasks.map((task) => ({ ...task, group: tenant, headers: { ...task.headers, tenant } })));
};
const ofInitech = { headers: { tenant: 'initech' } };

test("a worker's enqueue middleware sees every task that a handler creates", async (t) => {
  const { worker, queue, lines } = makeWorker(t, { enqueueMiddleware: [tenancy] });
  const note = defineTask<{ kind: string }>(queue, 'note');
  const seen: string[] = [];
  worker.handle(note, ({ kind }, { headers, group }) => seen.push(`${kind} ${headers['tenant']} ${group}`));
  worker.handle('a', async (_, task) => {
    await task.step.run('body', () => task.enqueue(note.with({ kind: 'body' })));
    await task.step.call('call', note.with({ kind: 'call' }));
    await task.step.map('map', note, [{ kind: 'map' }]);
    await task.step.select('select', { only: note.with({ kind: 'select' }) });
    task.enqueue(queue, 'b');
  });
  worker.handle('b', async (_, { step }) => {
    await step.defer('defer', note.with({ kind: 'defer' }));
    throw new RejectError('no');
  });
  worker.start();
  await client.fetch({ queue, type: 'a', ...ofInitech });
  await until(() => seen.length >= 5);
  assert.deepEqual(
    seen.sort(),
    ['body', 'call', 'defer', 'map', 'select'].map((kind) => `${kind} initech initech`),
  );
  assert.deepEqual(warningsIn(lines), []);
});

test('follow-up tasks keep their order if their middleware finishes in another', async (t) => {
  const second = latch();
  const reverse: EnqueueMiddleware = async (tasks, next) => {
    if (tasks[0]!.payload === 1) await second;
    return next(tasks).finally(() => void setImmediate().then(() => second.open()));
  };
  const { worker, queue } = makeWorker(t, { enqueueMiddleware: [reverse] });
  worker.handle('a', (_, task) => [1, 2].forEach((payload) => task.enqueue('other', 'b', payload)));
  const inline = new TestQueue({ worker, inline: true });
  await inline.client.enqueue(queue, 'a');
  assert.deepEqual(
    inline.enqueued('b').map(({ payload }) => payload),
    [1, 2],
  );
});

const creators: Record<string, (task: TaskContext) => unknown> = {
  'follow-up task': (task) => task.enqueue(task.queue, 'b'),
  child: ({ step }) => step.call('b', 'b'),
  map: ({ step }) => step.map('b', 'b', [1]),
};

for (const [kind, create] of Object.entries(creators)) {
  test(`an error in the middleware of a ${kind} fails only the attempt`, async (t) => {
    let calls = 0;
    const { worker, queue, lines } = makeWorker(t, {
      enqueueMiddleware: [(tasks, next) => (calls++ ? next(tasks) : Promise.reject(new Error('no tenant')))],
    });
    worker
      .handle('a', (_, task) => create(task))
      .handle('b', () => 0)
      .start();
    await client.fetch({ queue, type: 'a', ...noBackoff });
    assert.match(lines.join(), /attempt 1 of .*no tenant/);
  });
}

test("a client's middleware reaches the steps of nested graphs", async (t) => {
  const producer = new Client({ endpoint: broker.endpoint }).use(tenancy);
  t.after(() => producer.close());
  const { worker, queue } = makeWorker(t);
  worker.handle('a', (_, { headers }) => headers).start();
  const [outer, inner] = [new Workflow('outer', { queue }), new Workflow('inner', { queue })];
  const output = outer.add('inner', inner.define({ output: inner.add('a', 'a') }));
  const task = await producer.enqueueWorkflow(outer, { output, headers: { own: '1' } });
  assert.deepEqual(await task.result(), { tenant: 'acme', own: '1' });
});
