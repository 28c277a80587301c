import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../src/index';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

let broker: TestBroker;
let client: Client;

before(async () => {
  broker = await TestBroker.start({ stillClock: true });
  client = new Client({ endpoint: broker.endpoint });
});
after(async () => {
  await client.close();
  await broker.close();
});

const task = { queue: 'ticks', type: 'tick' };
const hourly = { times: { interval: '1h' }, task };

test('concurrent upserts succeed across a broker restart, and each tick happens once', async () => {
  await broker.stop();
  const upserts = Array.from({ length: 10 }, () => [
    client.queues.upsert('race', { maxWaiting: 7 }),
    client.schedules.upsert('race', hourly),
    client.throttles.upsert('race', { maxRunning: 1 }),
  ]);
  await Promise.all([broker.restart(), ...upserts.flat()]);
  await broker.advance('1h');
  assert.equal((await client.schedules.get('race')).firedTotal, 1);
});

test('a schedule upsert keeps omitted settings, ticks and pauses', async () => {
  const first = await client.schedules.upsert('s', {
    ...hourly,
    note: 'n',
    overlap: 'skip',
    catchUp: 'all',
    startWithin: '1m',
  });
  await broker.advance('10m');
  const second = await client.schedules.upsert('s', { ...hourly, task: { ...task, payload: { version: 2 } } });
  assert.deepEqual(second.nextTimes, first.nextTimes);
  assert.deepEqual(
    [second.note, second.overlap, second.catchUp, second.startWithin],
    ['n', 'skip', 'all', first.startWithin],
  );
  await broker.advance('50m');
  const { lastTaskId } = await client.schedules.pause('s');
  assert.deepEqual((await client.get(lastTaskId, { includePayload: true })).payload, { version: 2 });
  assert.equal((await client.schedules.upsert('s', { ...hourly, paused: false })).paused, true);
});

test('a schedule that has ended can be upserted with the same times only', async () => {
  const endTime = new Date((await broker.advance(1)).getTime() + 5_400_000);
  for (const [name, when] of Object.entries({ cron: { cron: '@hourly' }, interval: { interval: '1h' } })) {
    await client.schedules.upsert(name, { task, times: { ...when, endTime } });
  }
  for (const note of ['after the last tick', 'after the end']) {
    await broker.advance('70m');
    assert.equal(
      (await client.schedules.upsert('cron', { task, note, times: { cron: '@hourly', endTime } })).note,
      note,
    );
    assert.equal(
      (await client.schedules.upsert('interval', { task, note, times: { interval: '60m', endTime } })).note,
      note,
    );
  }
  for (const name of ['interval', 'new']) {
    await assert.rejects(client.schedules.upsert(name, { task, times: { interval: '2h', endTime } }), /is in the past/);
  }
});

test('an upsert keeps what is omitted, and resets what is null or an empty list', async () => {
  await client.throttles.upsert('t', { queues: ['a'], types: ['b'], per: 'type', maxRunning: 1, note: 'n' });
  const { queues, types, per, maxRunning, note } = await client.throttles.upsert('t', {
    types: [],
    maxRunning: null,
    rate: { tasks: 1, period: '1s' },
  });
  assert.deepEqual([queues, types, per, maxRunning, note], [['a'], [], 'type', undefined, 'n']);

  await client.queues.upsert('q', { maxWaiting: 5 });
  await client.queues.pause('q');
  await client.queues.upsert('q', { keepInput: true });
  const { settings, paused } = await client.queues.upsert('q');
  assert.deepEqual([settings?.maxWaiting, settings?.keepInput, paused], [5, true, true]);
});

test('null resets one field of a circuit breaker, and reset takes camelCase paths', async () => {
  await client.throttles.upsert('breaker', { circuitBreaker: { window: 5, failurePercent: 80, openFor: null } });
  const { circuitBreaker } = await client.throttles.upsert('breaker', { circuitBreaker: { failurePercent: null } });
  assert.deepEqual([circuitBreaker?.window, circuitBreaker?.failurePercent], [5, 50]);

  await client.schedules.upsert('zoned', { task, times: { cron: '@daily', timeZone: 'Asia/Tokyo' } });
  assert.equal((await client.schedules.update('zoned', { reset: ['times.timeZone'] })).times?.timeZone, 'UTC');
});
