// No call ignores an option.
import assert from 'node:assert/strict';
import { parseDuration } from '../src/command/duration';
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

const task = { queue: 'q', type: 't' };
const times = { cron: '@daily' };
const retryPolicy = { maxAttempts: 2 };
const throttle = { rate: { tasks: 1, period: '1s' } };

/** Valid arguments of each method, without the final options. Methods that are not listed take one name or id. */
const validArguments: Record<string, unknown[]> = {
  enqueue: ['q', 't', 1],
  enqueueMany: [[{ ...task, retryPolicy, uniqueKey: { key: 'k' } }]],
  update: ['x', { retryPolicy }],
  list: [{ queue: 'q' }],
  call: ['AdminService.ListQueues', undefined],
  'queues.releaseKey': ['q', 'k'],
  'schedules.preview': [times],
  'bulk.start': [{ action: 'delete', filter: { queue: 'q' } }],
};
for (const verb of ['create', 'update', 'upsert']) {
  validArguments[`queues.${verb}`] = ['q', { retryPolicy }];
  validArguments[`schedules.${verb}`] = ['s', { times, task: { ...task, retryPolicy } }];
  validArguments[`throttles.${verb}`] = ['t', throttle];
}

/** Copies of a value, each with an unknown key in one of its objects. */
function* withTypo(value: unknown): Generator<unknown> {
  if (typeof value !== 'object' || value === null) return;
  if (!Array.isArray(value)) yield { ...value, oops: 1 };
  for (const [key, part] of Object.entries(value)) {
    for (const changed of withTypo(part)) yield Object.assign(structuredClone(value), { [key]: changed });
  }
}

test('every method rejects an unknown option at every depth', async () => {
  const own =
    'enqueue enqueueMany result wait get resultLink watch subscribe cancel retry rerun update delete explain list log call';
  const methods = own.split(' ').map((name): [object, string, string] => [client, name, name]);
  for (const group of ['queues', 'schedules', 'throttles', 'bulk'] as const) {
    validArguments[`${group}.list`] = [];
    for (const name of Object.getOwnPropertyNames(Object.getPrototypeOf(client[group]))) {
      if (name !== 'constructor') methods.push([client[group], name, `${group}.${name}`]);
    }
  }
  for (const [target, name, label] of methods) {
    for (const args of withTypo([...(validArguments[label] ?? ['x']), {}])) {
      const outcome = Reflect.get(target, name).apply(target, args);
      const expected = { code: 'INVALID_ARGUMENT', message: /oops: unknown option/ };
      await assert.rejects(Promise.resolve(outcome.next?.() ?? outcome), expected, `${label} ${JSON.stringify(args)}`);
    }
  }
  const { endpoint } = broker;
  assert.throws(() => new Client({ endpoint, tls: { serverName: 'x' } as object }), /tls.serverName: .*'servername'/);
  assert.throws(
    () => new Client({ endpoint, codecs: { t: { paylod: {} } as object } }),
    /codecs.t.paylod: .*'payload'/,
  );
});

test('errors suggest the nearest name, or ours for those of BullMQ and Celery', async () => {
  const hints = {
    dely: 'delay',
    run_timeout: 'runTimeout',
    attempts: 'maxAttempts',
    jobId: 'uniqueKey',
    countdown: 'delay',
    eta: 'runTime',
  };
  for (const [name, ours] of Object.entries(hints)) {
    await assert.rejects(client.enqueue('q', 't', 1, { [name]: 1 }), {
      message: `${name}: unknown option; did you mean '${ours}'?`,
    });
  }
  await assert.rejects(client.enqueue('q', 't', 1, { repeat: {} } as object), /schedules.upsert/);
  await assert.rejects(
    client.schedules.create('s', { task, times: { ...times, tz: 'UTC' } as object }),
    /times.tz: .*'timeZone'/,
  );
});

test('known names are rejected where they would have no effect', async () => {
  const wrong = {
    queue: { queue: 'other' },
    retryPolicy: { retryPolicy: 3 },
    headers: { headers: new Map([['a', 'b']]) },
  };
  for (const [field, options] of Object.entries(wrong))
    await assert.rejects(client.enqueue('q', 't', 1, options as object), { field });
  await assert.rejects(
    client.enqueueMany([{ ...task, timeout: 5 } as typeof task]),
    /tasks\[0\].timeout: .*'runTimeout'/,
  );
  await assert.rejects(client.schedules.preview({ ...times, interval: '1h' }), /not both/);
  await assert.rejects(client.queues.pause('q', { type: 'a', group: 'b' }), /not both/);
  await assert.rejects(client.queues.purge('q', 'spam' as never), { field: 'options' });
});

test('an empty condition does not widen a bulk job or a pause', async () => {
  const { id } = await client.enqueue('kept', 'invoice');
  for (const name of ['type', 'tag', 'key', 'group', 'error', 'where', 'states', 'startCreateTime', 'endCreateTime']) {
    for (const value of [undefined, null, '', []]) {
      await assert.rejects(client.bulk.start({ action: 'delete', filter: { queue: 'kept', [name]: value } }), {
        field: `filter.${name}`,
      });
    }
  }
  await assert.rejects(client.bulk.start({ action: 'delete', filter: { queue: 'kept' }, limit: 0 }), {
    field: 'limit',
  });
  await assert.rejects(client.queues.pause('kept', { group: undefined }), { field: 'group' });
  await assert.rejects(client.queues.resume('kept', { key: undefined }), { field: 'key' });
  assert.equal((await client.get(id)).state, 'available');
});

test('what the broker returned can be passed back', async () => {
  await client.enqueue('back', 't');
  const dry = await client.bulk.start({ action: 'delete', filter: { queue: 'back' }, dryRun: true });
  assert.equal((await client.bulk.wait((await client.bulk.start({ ...dry.spec, dryRun: false })).id)).changed, 1);
  const created = await client.throttles.create('back', { maxRunning: 1 });
  assert.equal((await client.throttles.update('back', { ...created, maxRunning: 2 })).maxRunning, 2);
  const schedule = await client.schedules.create('back', { times, task });
  assert.equal((await client.schedules.update('back', { ...schedule, note: 'new' })).note, 'new');
  const { settings } = await client.queues.get('back');
  assert.equal((await client.queues.update('back', { ...settings, maxWaiting: 5 })).settings?.maxWaiting, 5);
});

test('the worker command accepts the durations of the CLI', () => {
  const texts = ['0.5', '250ms', '2m', '5 min', '1h30m', '1.5 h'];
  assert.deepEqual(
    texts.map((text) => parseDuration(text, '--drain-grace')),
    [500, 250, 120_000, 300_000, 5_400_000, 5_400_000],
  );
  for (const text of ['', 'soon', '2M', '1h30', '1,5h']) {
    assert.throws(() => parseDuration(text, '--drain-grace'), /--drain-grace must be a duration/);
  }
});
