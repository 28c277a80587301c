// The generated messages, held against another Protobuf library that reads the same files.
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import protobuf from 'protobufjs';
import * as messages from '../src/gen/messages';
import { Reader, Writer } from '../src/wire';
import { scalars } from '../src/generic/scalars';

const folder = join(process.cwd(), '../../proto');
const root = new protobuf.Root();
root.resolvePath = (_, target) => (target.startsWith('google/') ? target : join(folder, target.replace(folder, '')));
const files = readdirSync(join(folder, 'penstock/v1')).map((file) => `penstock/v1/${file}`);
root.loadSync(files, { keepCase: false });

type Codec = Record<string, unknown>;
const all = messages as unknown as Codec;

/** Random numbers that are the same in every run. */
let seed = 1;
const random = (below: number): number => {
  seed = (seed * 48271) % 0x7fffffff;
  return seed % below;
};

const numbers = [0, 1, 127, 128, 300, 16383, 16384, 2 ** 31 - 1];
const longs = [...numbers, 2 ** 32, 2 ** 49 + 5, Number.MAX_SAFE_INTEGER];
const texts = ['', 'a', 'größer', '東京 🚰', 'x'.repeat(127), 'x'.repeat(128), 'ä'.repeat(70), 'y'.repeat(20000)];
const pick = <T>(list: readonly T[]): T => list[random(list.length)]!;

function valueOf(field: protobuf.Field, depth: number): unknown {
  field.resolve();
  if (field.resolvedType instanceof protobuf.Enum) {
    const words = Object.keys(field.resolvedType.values);
    const prefix = words[0]!.replace(/UNSPECIFIED$/, '');
    return words[1 + random(words.length - 1)]!.replace(prefix, '').toLowerCase();
  }
  if (field.resolvedType instanceof protobuf.Type) {
    if (field.resolvedType.fullName === '.google.protobuf.Duration')
      return pick([0, 0.25, 1, 999, 1000, 90500, 8.64e9]);
    if (field.resolvedType.fullName === '.google.protobuf.Timestamp')
      return new Date(pick([0, 1, -1500, 1.7e12 + 123]));
    return messageOf(field.resolvedType, depth + 1);
  }
  if (field.type === 'string') return pick(texts);
  if (field.type === 'bytes') return Buffer.from(pick(texts));
  if (field.type === 'bool') return random(2) === 1;
  if (field.type === 'double') return pick([0, 1.5, -0.1, 1e300]);
  if (field.type === 'fixed64') return pick([0n, 1n, 2n ** 64n - 2n]);
  return pick(field.type.endsWith('64') ? longs : numbers);
}

function messageOf(type: protobuf.Type, depth: number): Record<string, unknown> {
  const message: Record<string, unknown> = {};
  for (const field of type.fieldsArray) {
    const name = field.name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
    const inOneof = field.partOf !== null && !field.options?.['proto3_optional'];
    if (random(4) === 0 || depth > 4) continue;
    if (inOneof && field.partOf!.fieldsArray.some((other) => message[other.name] !== undefined)) continue;
    if (field instanceof protobuf.MapField) {
      if (field.keyType !== 'string') continue; // only generic calls support these; see generic_call_test.ts
      message[name] = Object.fromEntries([1, 2].map((i) => [`key${i}`, valueOf(field, depth)]));
    } else if (field.repeated) {
      message[name] = Array.from({ length: random(4) }, () => valueOf(field, depth));
    } else {
      message[name] = valueOf(field, depth);
    }
  }
  return message;
}

/** What was set is there; what was not has its default. */
function assertHas(actual: unknown, expected: unknown, path: string): void {
  const isPlain = (value: unknown): value is Record<string, unknown> =>
    typeof value === 'object' &&
    value !== null &&
    [Object.prototype, Array.prototype].includes(Object.getPrototypeOf(value) as object);
  if (!isPlain(expected)) return assert.deepEqual(actual, expected, path);
  for (const [name, value] of Object.entries(expected)) {
    assertHas((actual as Record<string, unknown>)[name], value, `${path}.${name}`);
  }
}

/** Ours under the name that the generator gives to nested types. */
const ourName = (type: protobuf.Type): string => type.fullName.replace('.penstock.v1.', '').replaceAll('.', '');

function typesIn(scope: protobuf.NamespaceBase): protobuf.Type[] {
  return scope.nestedArray.flatMap((node) =>
    node instanceof protobuf.Type ? [node, ...typesIn(node)] : node instanceof protobuf.Namespace ? typesIn(node) : [],
  );
}

test('every message is read as another library writes it, and written so that it reads the same', () => {
  const types = typesIn(root.lookup('penstock.v1') as protobuf.Namespace);
  assert.ok(types.length > 100);
  for (const type of types) {
    const encode = all[`encode${ourName(type)}`] as (w: Writer, message: unknown) => void;
    const decode = all[`decode${ourName(type)}`] as (r: Reader, end: number) => unknown;
    for (let round = 0; round < 20; round++) {
      const message = messageOf(type, 0);
      const writer = new Writer(1);
      encode(writer, message);
      const ours = Buffer.from(writer.written());
      // What they read from our bytes, they write in their own way, and we read that.
      const theirs = Buffer.from(type.encode(type.decode(ours)).finish());
      assert.deepEqual(decode(new Reader(theirs), theirs.length), decode(new Reader(ours), ours.length), type.fullName);
      const back = decode(new Reader(ours), ours.length) as Record<string, unknown>;
      assertHas(back, message, type.fullName);
    }
  }
});

test('numbers of 64 bits keep all their digits', () => {
  for (const token of [2n ** 53n, 430401627669659649n, 2n ** 63n, 2n ** 64n - 1n]) {
    const writer = new Writer();
    messages.encodeTaskStart(writer, { fencingToken: token });
    assert.equal(messages.decodeTaskStart(new Reader(writer.written()), writer.pos).fencingToken, token);
  }
});

test('a key called __proto__ is a key like others', () => {
  const writer = new Writer();
  messages.encodeTaskSpec(writer, { headers: JSON.parse('{"__proto__": "x"}') as Record<string, string> });
  const { headers } = messages.decodeTaskSpec(new Reader(writer.written()), writer.pos);
  assert.deepEqual(Object.entries(headers), [['__proto__', 'x']]);
});

test('a value of the wrong type is an error that names its field', () => {
  const write = (spec: Record<string, unknown>): void => messages.encodeTaskSpec(new Writer(), spec);
  const wrong: [Record<string, unknown>, string][] = [
    [{ queue: undefined, type: 5 }, 'type: must be a string, got 5'],
    [{ priority: '9' }, "priority: must be an integer, got '9'"],
    [{ priority: 1.5 }, 'priority: must be an integer, got 1.5'],
    [{ tags: 'urgent' }, "tags: must be an array, got 'urgent'"],
    [{ headers: null }, 'headers: must be an object, got null'],
    [{ headers: { a: 1 } }, 'headers: must be a string, got 1'],
    [{ keepInput: 'no' }, "keepInput: must be true or false, got 'no'"],
    [{ delay: NaN }, "delay: must be a number of milliseconds or a string such as '30s' or '1h30m', got NaN"],
    [
      { runTime: new Date('x') },
      "runTime: must be a valid Date, or a string such as '2030-01-31T12:00:00Z', got a Date",
    ],
    [{ retryPolicy: { backoff: 'random' } }, "backoff: must be one of exponential, linear, fixed, got 'random'"],
    [{ payload: { a: 1 } }, 'payload: must be a Uint8Array, got an object'],
  ];
  for (const [spec, message] of wrong) assert.throws(() => write(spec), { code: 'INVALID_ARGUMENT', message });
});

test('a fixed64 is little-endian and keeps all its bits', () => {
  const w = new Writer();
  scalars['fixed64']!.write(w, '18446744073709551614', 'hash');
  assert.equal(w.written().toString('hex'), 'feffffffffffffff');
  assert.equal(scalars['fixed64']!.read(new Reader(w.written())), '18446744073709551614');
});

test('a string is not mistaken for a similar one that was read before', () => {
  const similar = ['mail.send', 'mXil.send', 'mail.sXnd', 'mail.send', 'é', 'Ã©', 'aé', 'a\uFFFD'].map((text) =>
    Buffer.from(text),
  );
  similar.push(Buffer.of(0xe9), Buffer.of(0x61, 0xe9), Buffer.of(0x61, 0xfd));
  for (const bytes of [...similar, ...similar.toReversed()]) {
    const w = new Writer();
    w.raw(bytes);
    assert.equal(new Reader(w.written()).string(), bytes.toString());
  }
});
