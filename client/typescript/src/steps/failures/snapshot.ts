// Stores what a step's body threw as JSON, and restores it.
//
// The snapshot is a table of objects in breadth-first order. That preserves cycles, and the size limit drops the
// deepest properties first.
import { EventEmitter } from 'node:events';
import { types } from 'node:util';
import type { Step, StepValue } from '../../gen/messages';
import { isError, orElse } from '../../worker/error_report';
import { cutMiddle } from '../../worker/text';
import type { Operation } from '../operation';
import { classesOf, prototypesOf, restoreClass, type ClassId } from './classes';
import { responseBodies, restoreResponseBody } from './response_body';

const contentType = 'application/vnd.penstock.js-error+json';
const credential =
  /authorization|cookie|passw(or)?d|secret|api.?key|private.?key|(^|access|refresh|auth|session|security).?token$/i;
const redacted = '[redacted]';

/** Values that have a text form. */
const parsers = {
  undefined: () => undefined,
  number: Number,
  bigint: BigInt,
  symbol: (text: string) => Symbol.for(text),
  date: (text: string) => new Date(Number(text)),
  bytes: (text: string) => Buffer.from(text, 'base64'),
  url: (text: string) => new URL(text),
};

const containers = {
  object: () => ({}),
  error: () => new Error(),
  array: () => [],
  map: () => new Map(),
  set: () => new Set(),
  headers: () => new Headers(),
};

type Value = string | number | boolean | null | [index: number] | [type: keyof typeof parsers, text: string];
type Member<Each> = [key: Each, value: Each, enumerable?: boolean];

interface Entry {
  kind: keyof typeof containers;
  classes?: ClassId[];
  /** Of a Response. */
  body?: string;
  members: Member<Value>[];
}

interface Snapshot {
  thrown: Value;
  table: Entry[];
  /** Something that code may depend on was left out. */
  lossy: boolean;
}

function kindOf(value: object): Entry['kind'] {
  if (isError(value)) return 'error';
  if (Array.isArray(value)) return 'array';
  if (types.isMap(value)) return 'map';
  if (types.isSet(value)) return 'set';
  return Object.prototype.toString.call(value) === '[object Headers]' ? 'headers' : 'object';
}

/** Includes the values of getters, because a restored object lacks the private fields behind them. */
function* propertiesOf(source: object): Iterable<Member<unknown>> {
  const own = Reflect.ownKeys(source);
  const keys = new Set([...own, ...prototypesOf(source).flatMap((each) => Object.getOwnPropertyNames(each))]);
  // A long stack must not displace other properties.
  if (keys.delete('stack')) keys.add('stack');
  for (const key of keys) {
    if (typeof key === 'symbol' && Symbol.keyFor(key) === undefined) continue;
    // The rest of a request, response or socket leads to raw headers and to other connections.
    if (source instanceof EventEmitter && !/^(status\w*|headers|body|data|text|ok|method|url)$/.test(String(key)))
      continue;
    const value = orElse<unknown>(() => Reflect.get(source, key), undefined);
    if (types.isPromise(value)) value.catch(() => undefined);
    else if (typeof value !== 'function') yield [key, value, Object.prototype.propertyIsEnumerable.call(source, key)];
  }
}

class Encoder {
  readonly snapshot: Snapshot = { thrown: null, table: [], lossy: false };
  private readonly indexes = new Map<object, number>();

  constructor(
    thrown: unknown,
    private room: number,
  ) {
    this.snapshot.thrown = orElse(() => this.encode(thrown), null);
    for (const [source, index] of this.indexes) {
      if (!orElse(() => this.fill(this.snapshot.table[index]!, source), false)) this.snapshot.lossy = true;
    }
  }

  /** Returns whether all members fit. */
  private fill({ kind, members }: Entry, source: object): boolean {
    const all: Iterable<Member<unknown>> =
      kind === 'object' || kind === 'error' ? propertiesOf(source) : (source as Map<unknown, unknown>).entries();
    // One large collection leaves room for its siblings.
    const reserve = kind === 'error' ? 0 : this.room / 4;
    for (const [key, value, enumerable = true] of all) {
      const isText = typeof value === 'string' || (key === 'set-cookie' && Array.isArray(value));
      const isSecret = isText && kind !== 'set' && typeof key === 'string' && credential.test(key);
      if (this.room <= reserve) return false;
      this.snapshot.lossy ||= isSecret;
      const member: Member<Value> = [this.encode(key), this.encode(isSecret ? redacted : value), enumerable];
      if (sizeOf(member) > this.room) this.snapshot.lossy = true;
      else {
        this.room -= sizeOf(member);
        members.push(member);
      }
    }
    return true;
  }

  private encode(value: unknown): Value {
    if (typeof value === 'string') return this.fit(value);
    if (value === null || typeof value === 'boolean') return value;
    if (typeof value === 'number') return Number.isFinite(value) ? value : ['number', String(value)];
    if (typeof value === 'bigint') return ['bigint', String(value)];
    if (typeof value === 'symbol') {
      this.snapshot.lossy ||= Symbol.keyFor(value) === undefined;
      return ['symbol', value.description ?? ''];
    }
    if (typeof value !== 'object') return ['undefined', ''];
    if (types.isDate(value)) return ['date', String(value.getTime())];
    if (types.isUint8Array(value)) return ['bytes', Buffer.from(value.subarray(0, this.room)).toString('base64')];
    if (value instanceof URL) return ['url', Object.assign(new URL(value), { password: '' }).href];
    return [this.indexes.get(value) ?? this.add(value)];
  }

  private add(value: object): number {
    const entry: Entry = { kind: kindOf(value), members: [] };
    if (entry.kind === 'error' || (entry.kind === 'object' && this.indexes.size === 0))
      entry.classes = classesOf(value);
    else if (entry.kind === 'object') this.snapshot.lossy ||= prototypesOf(value).length > 0;
    const body = responseBodies.get(value);
    if (body !== undefined) entry.body = this.fit(body);
    this.room -= sizeOf(entry);
    this.indexes.set(value, this.indexes.size);
    return this.snapshot.table.push(entry) - 1;
  }

  private fit(text: string): string {
    if (text.length <= 64 || sizeOf(text) <= this.room / 2) return text;
    this.snapshot.lossy = true;
    // JSON needs up to 6 bytes for one.
    return cutMiddle(text, Math.max(64, this.room >> 3));
  }
}

function sizeOf(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value)) + 1;
}

/** The result has about `bytesMax` bytes at most. */
export function takeSnapshot(thrown: unknown, bytesMax: number): StepValue {
  return { data: Buffer.from(JSON.stringify(new Encoder(thrown, bytesMax).snapshot)), contentType };
}

/** Older libraries, and those of other languages, leave only a type and a message. */
function snapshotOf({ result, error }: Pick<Step, 'result' | 'error'>): Snapshot {
  if (result?.contentType === contentType) return JSON.parse(result.data.toString()) as Snapshot;
  const { type = 'Error', message = '' } = error ?? {};
  const members = Object.entries({ name: type, message });
  return { thrown: [0], table: [{ kind: 'error', classes: [[type, 0]], members }], lossy: true };
}

export async function restoreFailure(step: Pick<Step, 'result' | 'error'>): Promise<NonNullable<Operation['failure']>> {
  const { thrown, table, lossy } = snapshotOf(step);
  const objects = table.map(({ kind }): object => containers[kind]());
  const decode = (value: Value): unknown => {
    if (!Array.isArray(value)) return value;
    return value.length === 1 ? objects[value[0]] : parsers[value[0]](value[1]);
  };
  const failure = { error: decode(thrown), inexact: lossy };
  for (const [index, { kind, classes = [], members, body }] of table.entries()) {
    const target = objects[index]!;
    for (const [storedKey, storedValue, enumerable] of members) {
      const [key, value] = [decode(storedKey), decode(storedValue)];
      if (kind === 'map' || kind === 'headers') (target as Map<unknown, unknown>).set(key, value);
      else if (kind === 'set') (target as Set<unknown>).add(value);
      else Object.defineProperty(target, key as PropertyKey, { value, enumerable, writable: true, configurable: true });
    }
    if (body !== undefined) restoreResponseBody(target, body);
    await restoreClass(target, classes, () => (failure.inexact = true));
  }
  return failure;
}
