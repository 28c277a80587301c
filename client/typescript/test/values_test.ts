import assert from 'node:assert/strict';
import { test } from 'node:test';
import mediaTypes from '../../../tests/languages/payloads/media_types.json';
import { toJson } from '../src/json/encode';
import { decodeValue, encodeValue, Raw } from '../src/payload';
import { showMillis, toMillis } from '../src/span';

test('JSON that would lose something is an error that names it', () => {
  const circular: Record<string, unknown> = { to: 'ada' };
  circular['self'] = { again: circular };
  const wrong: [unknown, string][] = [
    [
      { user: { id: 5n } },
      'payload.user.id: is a BigInt below 2^53, which would arrive as a number; send a number or a string',
    ],
    [{ prices: [1, NaN] }, 'payload.prices[1]: is NaN, which JSON cannot represent'],
    [{ price: Infinity, none: null }, 'payload.price: is Infinity, which JSON cannot represent'],
    [[1, undefined], 'payload[1]: is undefined, which JSON cannot represent; use null'],
    [{ at: new Date('x') }, 'payload.at: is an invalid Date, which JSON cannot represent'],
    [{ seen: new Map() }, 'payload.seen: is a Map, which JSON cannot represent; use an object or array'],
    [
      { picture: Buffer.from('x') },
      'payload.picture: is binary data, which JSON cannot represent; send a Uint8Array alone, or a Base64 string',
    ],
    [{ user: Promise.resolve(1) }, 'payload.user: is a Promise, which JSON cannot represent; await it'],
    [{ cause: new Error('x') }, 'payload.cause: is an Error, which JSON cannot represent; send its message'],
    [{ like: /a/ }, 'payload.like: is a RegExp, which JSON cannot represent; send it as a string'],
    [circular, 'payload.self.again: contains itself, which JSON cannot represent'],
    [() => 1, 'payload: is a function, which JSON cannot represent'],
  ];
  for (const [value, message] of wrong) {
    assert.throws(() => toJson(value, 'payload'), { code: 'INVALID_ARGUMENT', message });
  }
});

test('what JSON can say passes', () => {
  class Money {
    constructor(readonly cents: number) {}
    toJSON(): string {
      return (this.cents / 100).toFixed(2);
    }
  }
  const twice = { a: 1 };
  const value = {
    none: null,
    left: undefined,
    empty: {},
    at: new Date(0),
    price: new Money(150),
    twice: [twice, twice],
    text: 'größer',
  };
  assert.equal(
    toJson(value, 'payload'),
    '{"none":null,"empty":{},"at":"1970-01-01T00:00:00.000Z","price":"1.50","twice":[{"a":1},{"a":1}],"text":"größer"}',
  );
});

test('values come back as what they were sent', () => {
  const there = (value: unknown): unknown => {
    const { bytes, contentType } = encodeValue(value, undefined, 'payload');
    return decodeValue(Buffer.from(bytes ?? ''), contentType ?? '', undefined);
  };
  for (const value of [undefined, null, 0, 'text', [1, 'größer'], { a: { b: true } }])
    assert.deepEqual(there(value), value);
  assert.deepEqual(there(new Uint8Array([0, 255])), Buffer.from([0, 255]));
  assert.equal(there(new Raw('hello', 'text/plain')), 'hello');
});

test('bytes of no type are JSON if they can be', () => {
  assert.deepEqual(decodeValue(Buffer.from('{"to": "ada"}'), '', undefined), { to: 'ada' });
  assert.deepEqual(decodeValue(Buffer.from('hello'), '', undefined), Buffer.from('hello'));
  assert.throws(() => decodeValue(Buffer.from('{"to'), 'application/json', undefined), /invalid JSON/);
});

test('spans are milliseconds, or texts with units', () => {
  assert.equal(toMillis(1500, 'delay'), 1500);
  assert.equal(toMillis('500ms', 'delay'), 500);
  assert.equal(toMillis('1h30m', 'delay'), 5_400_000);
  assert.equal(toMillis('1.5s', 'delay'), 1500);
  assert.equal(toMillis('7d', 'delay'), 604_800_000);
  for (const wrong of ['', '5', '5 s', 'soon', '5x', '-1s', '1..5s']) {
    assert.throws(() => toMillis(wrong, 'delay'), { field: 'delay' });
  }
  assert.equal(showMillis(200), '200ms');
  assert.equal(showMillis(1_800_000), '30m');
  assert.equal(showMillis(90_500), '90.5s');
});

test('the content type decides whether a payload is parsed', () => {
  const decode = (type: string): unknown => decodeValue(Buffer.from('[1]'), type, undefined);
  for (const type of [...mediaTypes.json, 'application/json-rpc']) assert.deepEqual(decode(type), [1], type);
  for (const type of mediaTypes.other) assert.equal(String(decode(type)), '[1]', type);
});

test('invalid JSON is rejected with every content type that declares JSON', () => {
  for (const type of mediaTypes.json)
    assert.throws(() => decodeValue(Buffer.from('{'), type, undefined), /invalid JSON/, type);
});
