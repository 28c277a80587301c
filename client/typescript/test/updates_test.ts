// Resets in updates. The shared rules are in tests/languages/cases/nested_settings.yaml and changes.yaml.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../src/index';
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

test('a queue update sets false and zero, and resets single settings', async () => {
  await client.queues.upsert('events');
  await client.queues.upsert('q', {
    runTimeout: '5s',
    retryPolicy: { maxAttempts: 3, multiplier: 4 },
    events: { queue: 'events', includeResult: true },
    groupWeights: { 'a.B': 2, c: 3 },
  });
  const { settings, chosenSettings } = await client.queues.update('q', {
    runTimeout: null,
    retryPolicy: { maxAttempts: null, jitter: 0 },
    events: { includeResult: false },
    groupWeights: { 'a.B': null, d: 4 },
  });
  const { retryPolicy, events, groupWeights } = settings!;
  assert.deepEqual([retryPolicy!.maxAttempts, retryPolicy!.multiplier, retryPolicy!.jitter], [20, 4, 0]);
  assert.deepEqual([events!.queue, events!.includeResult], ['events', false]);
  assert.deepEqual({ ...groupWeights }, { c: 3, d: 4 });
  assert.deepEqual(chosenSettings!.filter((path) => /^(run_timeout|retry_policy)/.test(path)).sort(), [
    'retry_policy.jitter',
    'retry_policy.multiplier',
  ]);
  assert.deepEqual((await client.queues.update('q', settings!)).settings, settings);
  await assert.rejects(client.queues.update('missing', { runTimeout: '5s' }), { code: 'NOT_FOUND' });
});

test('a task update removes single entries', async () => {
  const task = await client.enqueue('tasks', 't', null, {
    headers: { a: '1', b: '2' },
    namedCosts: { x: 1, y: 2 },
    retryPolicy: { maxAttempts: 3, initialBackoff: 5 },
  });
  await client.update(task, {
    headers: { a: null, c: '' },
    namedCosts: { x: null },
    retryPolicy: { maxAttempts: null },
  });
  const { headers, namedCosts, retryPolicy } = (await client.get(task)).spec;
  assert.deepEqual([{ ...headers }, { ...namedCosts }], [{ b: '2', c: '' }, { y: 2 }]);
  assert.deepEqual([retryPolicy!.maxAttempts, retryPolicy!.initialBackoff], [0, 5]);
  await assert.rejects(client.update(task, { headers: { a: '1' }, clear: ['headers'] }), { field: 'clear' });
});

test('force cancels a task that others have joined', async () => {
  const enqueue = () => client.enqueue('cached', 't', null, { cache: { ttl: '1m' } });
  await enqueue();
  const task = await enqueue();
  await assert.rejects(client.cancel(task), { code: 'FAILED_PRECONDITION' });
  assert.ok(await client.cancel(task, { force: true }));
});
