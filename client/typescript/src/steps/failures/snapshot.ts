// Stores what a step's body threw as JSON, and restores it: its class, scalar properties and causes, and the status and
// body of a response. Other objects can lead to credentials, so they are left out.
//
// The snapshot is a table of objects in breadth-first order. That preserves cycles, and the size limit drops the
// deepest properties first.
import { EventEmitter } from 'node:events';
import { types } from 'node:util';
import type { Step, StepValue } from '../../gen/messages';
import { isError, orElse } from '../../worker/error_report';
import { cutMiddle } from '../../worker/text';
import { classesOf, prototypesOf, restoreClass, type ClassId } from './classes';
import { responseBodies, restoreResponseBody } from './response_body';

const contentType = 'application/vnd.penstock.js-error+json';
const responseKeys = ['status', 'statusCode', 'statusText', 'ok', 'body', 'data', 'text'];
/** Loggers read these of every error, so they must not throw. */
const loggedKeys = ['name', 'message', 'stack', 'cause', 'errors'];

/** Values that have a text form. Only older releases stored URLs, maps, sets and headers. */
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
type Snapshot = { thrown: Value; table: Entry[] };
type Member<Each> = [key: Each, value: Each, enumerable?: boolean];
/** Decides which members of an object are stored. */
type Role = 'error' | 'response' | 'body';

interface Entry {
  kind: keyof typeof containers;
  classes?: ClassId[];
  /** Of a Response. */
  body?: string;
  members: Member<Value>[];
  /** The names of the members that are left out. */
  dropped?: string[];
}

/** The role of an error's cause or member. */
function roleOfCause(value: object): Role | undefined {
  if (isError(value) || Array.isArray(value) || prototypesOf(value).length === 0) return 'error';
  return value instanceof EventEmitter || 'bodyUsed' in value ? roleOfResponse(value) : undefined;
}

function roleOfResponse(value: object): Role | undefined {
  return 'status' in value || 'statusCode' in value ? 'response' : undefined;
}

/** Undefined for a value that is left out. */
function roleOf(value: unknown, key: unknown, parent: Role): Role | undefined {
  if (parent === 'response' && !responseKeys.includes(key as string)) return undefined;
  if (!isObject(value)) return parent;
  if (parent !== 'error' || key === 'body')
    return Array.isArray(value) || types.isUint8Array(value) || prototypesOf(value).length === 0 ? 'body' : undefined;
  if (key === 'response') return roleOfResponse(value);
  return key === 'cause' || key === 'errors' || typeof key === 'number' ? roleOfCause(value) : undefined;
}

/** Includes the values of getters, because a restored object lacks the private fields behind them. */
function* membersOf(source: object, role: Role): Iterable<Member<unknown>> {
  if (Array.isArray(source)) return yield* source.entries();
  const keys = new Set(
    role === 'response'
      ? [...responseKeys, 'headers', 'url'].filter((key) => key in source)
      : [source, ...prototypesOf(source)].flatMap((each) => Object.getOwnPropertyNames(each)),
  );
  // A long stack must not displace other properties.
  if (keys.delete('stack')) keys.add('stack');
  for (const key of keys) {
    const value = orElse<unknown>(() => Reflect.get(source, key), undefined);
    if (types.isPromise(value)) value.catch(() => undefined);
    else if (typeof value !== 'function') yield [key, value, Object.prototype.propertyIsEnumerable.call(source, key)];
  }
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !types.isDate(value);
}

function sizeOf(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value)) + 1;
}

/** The result has about `room` bytes at most. */
export function takeSnapshot(thrown: unknown, room: number): StepValue {
  const table: Entry[] = [];
  const sources = new Map<object, { index: number; role: Role }>();
  // JSON needs up to 6 bytes for one.
  const fit = (text: string): string =>
    text.length <= 64 || sizeOf(text) <= room / 2 ? text : cutMiddle(text, Math.max(64, room >> 3));

  function encode(value: unknown, role: Role): Value {
    if (typeof value === 'string') return fit(value);
    if (value === null || typeof value === 'boolean') return value;
    if (typeof value === 'number') return Number.isFinite(value) ? value : ['number', String(value)];
    if (typeof value === 'bigint') return ['bigint', String(value)];
    if (typeof value === 'symbol') return ['symbol', value.description ?? ''];
    if (typeof value !== 'object') return ['undefined', ''];
    if (types.isDate(value)) return ['date', String(value.getTime())];
    if (types.isUint8Array(value)) return ['bytes', Buffer.from(value.subarray(0, room)).toString('base64')];
    if (sources.has(value)) return [sources.get(value)!.index];
    const entry: Entry = { kind: isError(value) ? 'error' : Array.isArray(value) ? 'array' : 'object', members: [] };
    if (role === 'error' && entry.kind !== 'array') entry.classes = classesOf(value);
    if (responseBodies.has(value)) entry.body = fit(responseBodies.get(value)!);
    room -= sizeOf(entry);
    sources.set(value, { index: table.length, role });
    return [table.push(entry) - 1];
  }

  function fill(entry: Entry, source: object, parent: Role): void {
    // One large body leaves room for its siblings.
    const reserve = parent === 'body' ? room / 4 : 0;
    for (const [key, value, enumerable = true] of membersOf(source, parent)) {
      if (room <= reserve) return;
      const role = roleOf(value, key, parent);
      const member: Member<Value> | undefined = role && [encode(key, role), encode(value, role), enumerable];
      const fits = member !== undefined && sizeOf(member) <= room;
      room -= sizeOf(fits ? member : key);
      if (fits) entry.members.push(member);
      else if (typeof key === 'string' && !loggedKeys.includes(key)) (entry.dropped ??= []).push(key);
    }
  }

  const root = orElse(() => encode(thrown, (isObject(thrown) && roleOfCause(thrown)) || 'error'), null);
  for (const [source, { index, role }] of sources) orElse(() => fill(table[index]!, source, role), undefined);
  return { data: Buffer.from(JSON.stringify({ thrown: root, table } satisfies Snapshot)), contentType };
}

/** Older libraries, and those of other languages, leave only a type and a message. */
function snapshotOf({ result, error }: Pick<Step, 'result' | 'error'>): Snapshot {
  if (result?.contentType === contentType) return JSON.parse(result.data.toString()) as Snapshot;
  const { type = 'Error', message = '' } = error ?? {};
  const members = Object.entries({ name: type, message });
  return { thrown: [0], table: [{ kind: 'error', classes: [[type, 1]], members }] };
}

function droppedProperty(key: string): PropertyDescriptor {
  const get = (): never => {
    throw new TypeError(`cannot read ${key} in a replay, because only scalar properties of a step's error are stored`);
  };
  function set(this: object, value: unknown): void {
    Object.defineProperty(this, key, { value, enumerable: true, writable: true });
  }
  return { get, set, configurable: true };
}

export function restoreError(step: Pick<Step, 'result' | 'error'>): unknown {
  const { thrown, table } = snapshotOf(step);
  const objects = table.map(({ kind }): object => containers[kind]());
  const decode = (value: Value): unknown => {
    if (!Array.isArray(value)) return value;
    return value.length === 1 ? objects[value[0]] : parsers[value[0]](value[1]);
  };
  for (const [index, { kind, classes = [], members, body, dropped = [] }] of table.entries()) {
    const target = objects[index]!;
    for (const [storedKey, storedValue, enumerable] of members) {
      const [key, value] = [decode(storedKey), decode(storedValue)];
      if (kind === 'map' || kind === 'headers') (target as Map<unknown, unknown>).set(key, value);
      else if (kind === 'set') (target as Set<unknown>).add(value);
      else Object.defineProperty(target, key as PropertyKey, { value, enumerable, writable: true, configurable: true });
    }
    for (const key of dropped) Object.defineProperty(target, key, droppedProperty(key));
    if (body !== undefined) restoreResponseBody(target, body);
    restoreClass(target, classes);
  }
  return decode(thrown);
}
