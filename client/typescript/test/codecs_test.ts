// A codec receives only data of its own encoding, and equal messages share a cache key.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parse } from 'protobufjs';
import { Client, Raw, Workflow, type Codec } from '../src/index';
import { broker, client, makeWorker, noBackoff, stopOf, useBroker } from './worker_setup';

useBroker();

const schema = 'syntax = "proto3"; message Customer { int32 id = 1; map<string, int32> limits = 2; }';
const Customer = parse(schema).root.lookupType('Customer');
const customer: Codec<object> = {
  contentType: 'application/x-protobuf',
  encode: (value) => Customer.encode(value).finish(),
  decode: (bytes) => Customer.decode(bytes),
};
const json: Codec = {
  contentType: 'application/json',
  encode: (value) => Buffer.from(JSON.stringify(value)),
  decode: (bytes) => JSON.parse(Buffer.from(bytes).toString()),
};

test('a codec reads its own encoding, and rejects another', async (t) => {
  const { worker, queue } = makeWorker(t, { codecs: { customer: { payload: customer }, json: { payload: json } } });
  worker.handle('customer', (payload) => payload.id);
  worker.handle('json', (payload) => payload).start();
  const run = async (type: string, data: string, contentType: string) =>
    (await client.enqueue(queue, type, new Raw(data, contentType))).result();
  for (const contentType of ['', 'application/octet-stream', 'application/json', 'text/plain']) {
    assert.equal(await run('customer', '\x08\x07', contentType), 7);
    await assert.rejects(run('customer', '100000017', contentType), /the payload cannot be read/);
  }
  assert.equal(await run('customer', '\x08\x07\x18\x01', ''), 7);
  assert.equal(await run('customer', '\x08\x07', 'application/grpc+proto'), 7);
  assert.equal(await run('customer', '{}', 'application/json'), 0);
  await assert.rejects(run('customer', '\x08\x07', 'application/msgpack'), /msgpack/);
  await assert.rejects(run('json', '81', 'application/x-protobuf'), /x-protobuf/);
  assert.equal(await run('json', '81', 'text/plain'), 81);
});

test('a codec reads the items of a fan-out with fromJson', async (t) => {
  const payload = { ...customer, fromJson: (id: unknown) => ({ id }) };
  const { worker, queue } = makeWorker(t, { codecs: { customer: { payload } } });
  worker.handle('customer', ({ id }) => id);
  worker.handle('echo', (ids) => ids).start();
  const flow = new Workflow('reports', { queue });
  flow.add('all', 'echo', flow.map('each', 'customer', flow.add('ids', 'echo', [100000017])));
  assert.deepEqual(await (await client.enqueueWorkflow(flow)).result(), [100000017]);
});

test('a child result that its codec cannot read stops the parent', async (t) => {
  const child = makeWorker(t);
  child.worker.handle('customer', () => 100000017).start();
  const { worker, queue } = makeWorker(t, { codecs: { customer: { result: customer } } });
  worker.handle('parent', (_, task) => task.step.call('load', 'customer', 1, { queue: child.queue })).start();
  assert.match((await stopOf(await client.enqueue(queue, 'parent', 1, noBackoff))).message, /load.*cannot be decoded/);
});

test('the order of a map does not change the cache key of a codec', async () => {
  await using coded = new Client({ endpoint: broker.endpoint, codecs: { customer: { payload: customer } } });
  const idOf = async (payload: object) =>
    (await coded.enqueue('cached', 'customer', payload, { cache: { ttl: '1h' } })).id;
  const first = await idOf({ limits: { a: 1, b: 2 } });
  assert.equal(await idOf(Object.freeze({ limits: { b: 2, a: 1 } })), first);
  assert.equal(await idOf(Customer.create({ limits: { b: 2, a: 1 } })), first);
  assert.notEqual(await idOf({ limits: { b: 1, a: 2 } }), first);
});
