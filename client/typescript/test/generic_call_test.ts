// tests/languages/cases/call.yaml covers the JSON mapping against a broker, permissions, retries and leader routing.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { schema } from '../src/gen/schema';
import { decodeMessage, encodeMessage } from '../src/generic/messages';
import { scalars } from '../src/generic/scalars';
import { Client } from '../src/index';
import { TestBroker } from '../src/testing';
import { Reader, Writer } from '../src/wire';

const values: Record<string, { valid: unknown[]; invalid: unknown[] }> = {
  string: { valid: ['東京 🚰', ''], invalid: [1, '\ud800'] },
  bytes: { valid: ['AP8=', ''], invalid: ['a b', 'abcde', Buffer.from('abcd')] },
  bool: { valid: [true, false], invalid: ['true', 1] },
  double: { valid: [-1.5, 'NaN', '-Infinity'], invalid: ['', '0x10', true] },
  int32: { valid: [-(2 ** 31), 2 ** 31 - 1], invalid: [2 ** 31, 1.5, '', true] },
  uint32: { valid: [2 ** 32 - 1], invalid: [-1, 2 ** 32] },
  int64: { valid: ['-9223372036854775808', '-1'], invalid: ['9223372036854775808', 2 ** 53] },
  fixed32: { valid: [2 ** 32 - 1, 0], invalid: [-1, 2 ** 32] },
  fixed64: { valid: ['18446744073709551615', '0'], invalid: ['18446744073709551616', -1] },
  uint64: { valid: ['18446744073709551615', '0'], invalid: ['18446744073709551616', -1] },
  'google.protobuf.Duration': {
    valid: ['1.000000001s', '-0.500s', '1000s', '0.000100s', '0s'],
    invalid: [5, '5m', '315576000001s'],
  },
  'google.protobuf.Timestamp': {
    valid: ['2030-01-31T12:00:00.123456789Z', '1969-12-31T23:59:59.500Z', '1970-01-01T00:00:00Z'],
    invalid: ['2030-02-30T00:00:00Z', '2030-13-01T00:00:00Z', '2030-01-31T12:00:00', new Date(0)],
  },
  'google.protobuf.FieldMask': { valid: ['settings.maxWaiting,name', ''], invalid: ['max_waiting', ['name']] },
};

for (const [type, codec] of Object.entries(scalars)) {
  test(`${type} keeps valid values exactly and rejects invalid ones`, () => {
    for (const value of values[type]!.valid) {
      const w = new Writer();
      codec.write(w, value, 'x');
      assert.equal(codec.read(new Reader(w.written())), value);
    }
    for (const value of values[type]!.invalid) {
      assert.throws(() => codec.write(new Writer(), value, 'x'), { code: 'INVALID_ARGUMENT', field: 'x' });
    }
  });
}

test('every field of every message survives a round trip', () => {
  for (const [name, fields] of Object.entries(schema.messages)) {
    for (const { jsonName, type, container, keyType } of fields) {
      const value = values[type]?.valid[0] ?? Object.keys(schema.enums[type] ?? {}).at(-1) ?? {};
      const message = {
        [jsonName]:
          container === 'map'
            ? { [keyType === 'string' ? '__proto__' : '7']: value }
            : container
              ? [value, value]
              : value,
      };
      const w = new Writer();
      encodeMessage(w, name, message, '');
      assert.deepEqual(decodeMessage(new Reader(w.written()), name, w.pos), message);
    }
  }
});

test('packed lists, unknown enum values and unknown fields are read', () => {
  const bytes = Buffer.from([0xf8, 0x07, 1, 0x12, 2, 0, 99]);
  assert.deepEqual(decodeMessage(new Reader(bytes), 'TaskFilter', bytes.length), {
    states: ['TASK_STATE_UNSPECIFIED', 99],
  });
});

test('the call checks its arguments and honors its signal', async (t) => {
  const broker = await TestBroker.start();
  t.after(() => broker.close());
  await using client = new Client({ endpoint: broker.endpoint });
  const method = 'AdminService.ListQueues';
  assert.deepEqual(await client.call(method), {});
  assert.deepEqual(await client.call(method, { pageSize: undefined, pageToken: null }), {});
  await assert.rejects(client.call('constructor'), { field: 'method' });
  await assert.rejects(client.call(method, new Map() as never), { field: 'request' });
  await assert.rejects(client.call(method, { pageSize: 1, page_size: 2 }), { field: 'page_size' });
  await assert.rejects(client.call(method, {}, { timeOut: 1 } as never), { field: 'timeOut' });
  await assert.rejects(client.call(method, {}, { signal: AbortSignal.abort() }), { name: 'AbortError' });
});

test('a generic call explains an unserved method', async (t) => {
  const broker = await TestBroker.start();
  t.after(() => broker.close());
  await using client = new Client({ endpoint: broker.endpoint });
  await assert.rejects(client.call('DevService.StopBroker'), {
    code: 'UNIMPLEMENTED',
    message: /does not serve this method/,
  });
});

test('a generic call accepts a bigint in range', async (t) => {
  const broker = await TestBroker.start();
  t.after(() => broker.close());
  await using client = new Client({ endpoint: broker.endpoint });
  const create = (maxWaiting: bigint): Promise<{ queue: { settings: { maxWaiting: string } } }> =>
    client.call('AdminService.CreateQueue', { queue: { name: 'mail', settings: { maxWaiting } } });
  assert.equal((await create(5n)).queue.settings.maxWaiting, '5');
  for (const value of [-1n, 2n ** 64n]) await assert.rejects(create(value), { message: /unsigned 64-bit integer/ });
});

test('a generic call describes a value of the wrong type', () => {
  for (const [value, text] of [
    [{}, 'an object'],
    [Object.create(null), 'an object'],
    [new ArrayBuffer(0), 'an ArrayBuffer'],
    [new Uint8Array(), 'a Uint8Array'],
    [5n, '5n'],
  ] as [unknown, string][]) {
    const message = `x: expected a string, got ${text}`;
    assert.throws(() => scalars['string']!.write(new Writer(), value, 'x'), { message });
  }
});
