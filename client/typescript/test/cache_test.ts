// What is specific to TypeScript in the result cache. The shared cases test the protocol.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Client, defineTask, PenstockError, Worker } from '../src/index';
import { specOf } from '../src/task_spec';
import { TestQueue } from '../src/testing';
import { broker, makeWorker, useBroker } from './worker_setup';

useBroker();
const subtract = defineTask<{ a: number; b: number }, number>('math', 'subtract', { cache: { ttl: '1h' } });
const task = subtract.with({ a: 5, b: 2 });

/** A client whose unary calls consume these responses. */
function scripted(t: TestContext, responses: object[]): Client {
  const client = new Client({ endpoint: broker.endpoint });
  t.mock.method(client['calls'], 'ask', async () => {
    const response = responses.shift();
    if (response instanceof Error) throw response;
    return response as never;
  });
  t.after(() => assert.deepEqual(responses, []));
  return client;
}

const three = { result: Buffer.from('3'), resultContentType: 'application/json' };
const cached = { taskId: 'old', resultIncluded: true, ...three };
const miss = { result: { taskId: 'new', cache: { status: 'miss', fallbackMaxAge: 9000 } } };
const failing = { task: { state: 'retryable', attempts: [{ outcome: 'failed' }] } };
const completed = { finished: true, task: { state: 'completed', ...three } };

// After codeinthehole/django-cacheback#77.
test('the order of properties does not change the key', () => {
  assert.deepEqual(specOf(subtract.with({ b: 2, a: 5 }), undefined), specOf(task, undefined));
});

test('nested objects and class instances are sorted, but only for a cached task', () => {
  class Range {
    to = 2;
    from = 1;
  }
  const plain = { queue: 'q', type: 't', payload: { filters: [{ b: 1, a: 2 }, new Range()] } };
  const sorted = specOf({ ...plain, cache: { ttl: 1 } }, undefined);
  assert.equal(sorted.payload, '{"filters":[{"a":2,"b":1},{"from":1,"to":2}]}');
  assert.equal(specOf(plain, undefined).payload, JSON.stringify(plain.payload));
});

test('a broker caches and invalidates per tenant of the middleware', async (t) => {
  const { worker } = makeWorker(t, { queues: ['math'] });
  worker.handle(subtract, ({ a, b }) => a - b).start();
  const tenant = (group: string): Client =>
    new Client({ endpoint: broker.endpoint }).use((tasks, next) => next(tasks.map((each) => ({ ...each, group }))));
  const [acme, other] = [tenant('acme'), tenant('other')];
  assert.notEqual((await acme.fetch(task)).taskId, (await other.fetch(task)).taskId);
  assert.equal(await acme.invalidateCache({ queue: 'math', type: 'subtract', payload: { b: 2, a: 5 } }), true);
  assert.equal((await acme.enqueue(task)).cache?.status, 'miss');
  const hit = await other.enqueue(task);
  assert.deepEqual([hit.cache?.status, await hit.result()], ['hit', 3]);
});

test('an inline result takes one call', async (t) => {
  const client = scripted(t, [{ result: { taskId: 'old', cache: { status: 'hit', cached } } }]);
  assert.deepEqual(await client.fetch(task), { value: 3, taskId: 'old', stale: false });
});

test('a failed attempt falls back to the old result, unless that was invalidated', async (t) => {
  const notFound = new PenstockError('NOT_FOUND', 'no result');
  const client = scripted(t, [miss, failing, { cached }, miss, failing, notFound, failing, completed]);
  assert.deepEqual(await client.fetch(task), { value: 3, taskId: 'old', stale: true });
  assert.deepEqual(await client.fetch(task), { value: 3, taskId: 'new', stale: false });
});

test('TestQueue runs every call, and a call can change or remove the policy', async () => {
  const worker = new Worker({ endpoint: broker.endpoint }).handle(subtract, ({ a, b }) => a - b);
  const queue = new TestQueue({ worker, inline: true });
  assert.equal((await queue.client.fetch(subtract.with({ a: 5, b: 2 }, { cache: { key: 'k' } }))).value, 3);
  await queue.client.enqueue(subtract.with({ a: 5, b: 2 }, { cache: null }));
  const [keyed, uncached] = queue.enqueued();
  assert.deepEqual([keyed!.cache?.key, keyed!.cache?.ttl, uncached!.cache], ['k', 3_600_000, undefined]);
  assert.equal(await queue.client.invalidateCache(task), false);
  await queue.close();
});

test('an invalid policy fails the definition', () => {
  assert.throws(() => defineTask('q', 't', { cache: {} }), { field: 'cache.ttl' });
  assert.throws(() => defineTask('q', 't', { cache: { ttl: 1, staleIfError: -1 } }), { field: 'cache.staleIfError' });
  assert.throws(() => defineTask('q', 't', { cache: { tll: 1 } as never }), /did you mean 'ttl'/);
});
