// A payload or result arrives unchanged, or an error names the field.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import fc from 'fast-check';
import { Client, defineTask, Raw, Worker } from '../src/index';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

let broker: TestBroker;
let client: Client;
let worker: Worker;

before(async () => {
  broker = await TestBroker.start();
  client = new Client({ endpoint: broker.endpoint });
  worker = new Worker({ endpoint: broker.endpoint, queues: ['q'], log: () => undefined });
  worker.handle('echo', (payload) => payload);
  worker.handle(defineTask<{ days?: number }>('q', 'pattern'), ({ days = 1 }) => days);
  worker.handle('default', (options = { days: 1 }) => options.days ?? 1);
  worker.handle('lossy', () => ({ query: new URLSearchParams('a=1') })).start();
});
after(async () => {
  await worker.stop();
  await client.close();
  await broker.close();
});

const run = async (type: string, payload?: unknown): Promise<unknown> =>
  (await client.enqueue('q', type, payload, { maxAttempts: 1 })).result();
const json = (text: string | Buffer): Raw => new Raw(text, 'application/json');
const seed = 39;

const text = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.constantFrom('__proto__', 'toJSON', '\\', '\ud800', '\ufffd', '":12345678901234567890,"'),
);
const { value: accepted } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(null, true, -0, 2 ** 53 - 1, 2 ** 53, 2n ** 53n, 2 ** 60, 1e21),
    text,
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.bigInt(-(2n ** 70n), 2n ** 70n).filter((n) => !Number.isSafeInteger(Number(n))),
    fc.array(tie('value'), { maxLength: 5 }),
    fc.dictionary(text, tie('value'), { maxKeys: 5, noNullPrototype: true }),
  ),
}));

test('accepted values round-trip as payload and result', async () => {
  const values = await fc.sample(accepted, { seed, numRuns: 500 });
  await Promise.all(values.map(async (value) => assert.deepEqual(await run('echo', value), value)));
});

test('a value that JSON would change is rejected with its path', async () => {
  class Secret {
    readonly #value = 1;
    get value(): number {
      return this.#value;
    }
  }
  const lossy: unknown[] = [
    ...[
      NaN,
      -Infinity,
      5n,
      Symbol('s'),
      () => 1,
      Object(NaN),
      new Date(NaN),
      new Secret(),
      new WeakMap(),
      new Set([1]),
    ],
    ...[new URLSearchParams('a=1'), new Blob(['x']), [1].values(), new Float32Array(1), new SharedArrayBuffer(1)],
    ...[{ toJSON: () => NaN }, { toJSON: () => undefined }, ...runInNewContext('[new Map(), new Error(), /a/]')],
  ];
  for (const leaf of lossy) {
    const property = fc.asyncProperty(fc.array(fc.boolean(), { maxLength: 4 }), accepted, async (levels, sibling) => {
      const payload = levels.reduceRight((inner, inArray) => (inArray ? [sibling, inner] : { sibling, inner }), leaf);
      const field = `payload${levels.map((inArray) => (inArray ? '[1]' : '.inner')).join('')}`;
      await assert.rejects(client.enqueue('q', 'echo', payload), { code: 'INVALID_ARGUMENT', field });
    });
    await fc.assert(property, { seed, numRuns: 10 });
  }
  await assert.rejects(client.enqueue('q', 'echo', new Array(1)), { field: 'payload[0]' });
  await assert.rejects(run('lossy'), /result\.query: is a URLSearchParams/);
});

test('numbers and bytes from other languages are read exactly, or fail the task', async () => {
  assert.deepEqual(await run('echo', json('{"id": 1234567890123456789, "f": 1.5E+20}')), {
    id: 1234567890123456789n,
    f: 1.5e20,
  });
  assert.equal(await run('echo', new Raw('-9007199254740993', '')), -9007199254740993n);
  await assert.rejects(run('echo', json('{"a": [1e999]}')), /payload\.a\[0\]: is too large/);
  const latin1 = Buffer.from('"é"', 'latin1');
  await assert.rejects(run('echo', json(latin1)), /invalid UTF-8/);
  assert.deepEqual(await run('echo', new Raw(latin1, 'text/plain')), latin1);
  const large = { id: 2n ** 63n, quotes: '"'.repeat(100_000) };
  assert.deepEqual(await run('echo', large), large);
});

test('empty, null and {} all mean no arguments', async () => {
  for (const payload of [undefined, json(''), null, {}]) {
    assert.deepEqual([await run('pattern', payload), await run('default', payload)], [1, 1]);
  }
});

test('update encodes the payload with the codec of its type', async () => {
  const payload = { contentType: 'x/byte', encode: (n: number) => Uint8Array.of(n), decode: ([n]: Uint8Array) => n };
  await using coded = new Client({ endpoint: broker.endpoint, codecs: { byte: { payload } } });
  const { id } = await coded.enqueue('unserved', 'byte', 1);
  await coded.update(id, { payload: 2 });
  assert.equal((await coded.get(id, { includePayload: true })).payload, 2);
});

test('listed dead tasks have their error', async () => {
  await assert.rejects(run('echo', json('{')), { code: 'ABORTED' });
  const { items } = await client.list({ queue: 'q', states: ['dead'] });
  assert.ok(items.some(({ error }) => error?.message.includes('JSON')));
});
