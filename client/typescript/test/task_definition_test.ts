// Task definitions and enqueue middleware.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client, defineTask, Worker } from '../src/index';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

let broker: TestBroker;
let client: Client;

before(async () => {
  broker = await TestBroker.start();
  client = new Client({ endpoint: broker.endpoint });
});
after(async () => {
  await client.close();
  await broker.close();
});

const double = defineTask<{ n: number }, number>('math', 'double', { priority: 7, startWithin: '1h' });

test('one definition serves enqueues, follow-up tasks, schedules, handlers and results', async () => {
  const begin = defineTask('math', 'begin');
  await using worker = new Worker({ endpoint: broker.endpoint, queues: ['math'] });
  worker.handle(double, ({ n }) => n * 2);
  worker.handle(begin, (_, task) => task.enqueue(double.with({ n: 4 }, { queue: 'later' }))).start();

  assert.equal((await (await client.enqueue(double.with({ n: 1 }))).result()) satisfies number, 2);
  const [doubled, begun] = await client.enqueueMany([double.with({ n: 2 }), begin.with()]);
  assert.equal((await doubled.result()) satisfies number, 4);
  await assert.rejects(client.result(double, begun.id), /has the type begin, not double/);
  assert.deepEqual(
    (await client.list({ queue: 'later' })).items.map(({ type, priority }) => [type, priority]),
    [['double', 7]],
  );

  const schedule = await client.schedules.upsert('s', { times: { cron: '@yearly' }, task: double.with({ n: 3 }) });
  assert.equal(schedule.startWithin, 3_600_000);
  assert.equal((await client.result(double, await client.schedules.run('s'))) satisfies number, 6);
});

test('options of one task override those of its definition', async () => {
  const defaults = { delay: '1h', priority: 1, maxAttempts: 2, retryPolicy: { jitter: 0 }, headers: { a: '1' } };
  const runTime = new Date(Date.now() + 86_400_000);
  const options = { runTime, priority: undefined, retryPolicy: { maxAttempts: 9 }, headers: { b: '2' } };
  const { id } = await client.enqueue(defineTask('q', 't', defaults).with(undefined, options));
  const task = await client.get(id, { includePayload: true });
  assert.deepEqual([task.runTime, task.priority, task.maxAttempts, task.spec.retryPolicy?.jitter], [runTime, 1, 9, 0]);
  assert.deepEqual(task.spec.headers, { a: '1', b: '2' });
});

test('misuse of a definition fails at once', async () => {
  assert.throws(() => defineTask('q', 't', { attempts: 3 } as object), /did you mean 'maxAttempts'/);
  assert.throws(() => defineTask('q', 't', { runTimeout: 'soon' }), { field: 'runTimeout' });
  assert.throws(() => defineTask('a queue', 't'), { field: 'queue' });
  assert.throws(() => double.with({ n: 1 }, { jobId: 'a' } as object), /did you mean 'uniqueKey'/);
  // @ts-expect-error -- the payload belongs in with()
  await assert.rejects(client.enqueue(double, { n: 1 }), /definition.with\(payload\)/);
  // @ts-expect-error -- so do task options
  await assert.rejects(client.enqueue(double.with({ n: 1 }), { delay: 5 }), { field: 'delay' });
  // @ts-expect-error -- another payload type
  double.with({ n: '1' });
});

test('middleware wraps every form of enqueue, the first one outermost', async () => {
  await using wrapped = new Client({ endpoint: broker.endpoint });
  for (const tag of ['outer', 'inner']) {
    wrapped.use((tasks, next) => next(tasks.map((task) => ({ ...task, tags: [...(task.tags ?? []), tag] }))));
  }
  const task = double.with({ n: 1 }, { queue: 'q' });
  const enqueued = [
    await wrapped.enqueue(task),
    await wrapped.enqueue('q', 't', 1, { timeout: '1m' }),
    ...(await wrapped.enqueueMany([task, task])),
  ];
  for (const { id } of enqueued) assert.deepEqual((await client.get(id)).spec.tags, ['outer', 'inner']);
  await assert.rejects(wrapped.enqueue('q', 't', 1, { signal: AbortSignal.abort() }), { name: 'AbortError' });
  await assert.rejects(wrapped.use(async () => undefined as never).enqueue(task), /must return the result of next/);
});
