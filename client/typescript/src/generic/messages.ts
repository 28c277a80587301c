// Converts messages between proto3 JSON and the wire format, driven by the generated schema.
import { invalidField } from '../errors';
import { schema } from '../gen/schema';
import { Reader, type Writer } from '../wire';
import { enumeration, mismatch, scalars, type ValueCodec } from './scalars';
import type { Field, JsonObject, JsonValue } from './types';

const lengthDelimited = 2;
/** Every type reads its default value from these bytes. */
const zeros = Buffer.alloc(8);

function codecOf(type: string): ValueCodec {
  if (type in scalars) return scalars[type]!;
  if (type in schema.enums) return enumeration(schema.enums[type]!);
  return {
    wireType: lengthDelimited,
    write(w, value, path) {
      const start = w.begin();
      encodeMessage(w, type, value, path);
      w.end(start);
    },
    read: (r) => decodeMessage(r, type, r.uint32() + r.pos),
  };
}

function entriesOf(value: unknown, path: string): [string, unknown][] {
  // A Map, Date or Promise has no entries and would pass as an empty message.
  if (Object.prototype.toString.call(value) !== '[object Object]') throw mismatch(path, 'an object', value);
  return Object.entries(value as object);
}

/** Throws INVALID_ARGUMENT with the path of the first invalid field. */
export function encodeMessage(w: Writer, type: string, message: unknown, path: string): void {
  const fields = schema.messages[type]!;
  const setBy = new Map<string, string>();
  for (const [key, value] of entriesOf(message, path || 'request')) {
    const place = path === '' ? key : `${path}.${key}`;
    const field = fields.find(({ name, jsonName }) => key === jsonName || key === name);
    if (field === undefined) {
      const known = fields.map(({ jsonName }) => jsonName).join(', ') || 'no fields';
      throw invalidField(place, `unknown field; ${type} has ${known}`);
    }
    if (value === undefined || value === null) continue;
    const slot = field.oneof ?? field.name;
    if (setBy.has(slot)) throw invalidField(place, `${slot} is already set by ${setBy.get(slot)}`);
    setBy.set(slot, key);
    encodeField(w, field, value, place);
  }
}

function encodeField(w: Writer, { id, type, container, keyType }: Field, value: unknown, path: string): void {
  if (container === 'map') {
    for (const [key, item] of entriesOf(value, path)) {
      w.tag((id << 3) | lengthDelimited);
      const start = w.begin();
      encodeValue(w, 1, keyType!, key, path);
      encodeValue(w, 2, type, item, `${path}.${key}`);
      w.end(start);
    }
  } else if (container === 'list') {
    if (!Array.isArray(value)) throw mismatch(path, 'an array', value);
    for (const [index, item] of value.entries()) encodeValue(w, id, type, item, `${path}[${index}]`);
  } else {
    encodeValue(w, id, type, value, path);
  }
}

function encodeValue(w: Writer, id: number, type: string, value: unknown, path: string): void {
  const codec = codecOf(type);
  w.tag((id << 3) | codec.wireType);
  codec.write(w, value, path);
}

/** Omits fields that only a newer broker knows, as every Protobuf library does. */
export function decodeMessage(r: Reader, type: string, end: number): JsonObject {
  const message: JsonObject = {};
  while (r.pos < end) {
    const tag = r.uint32();
    const field = schema.messages[type]!.find(({ id }) => id === tag >>> 3);
    if (field === undefined) r.skip(tag & 7);
    else decodeField(r, field, tag & 7, message);
  }
  return message;
}

function decodeField(r: Reader, field: Field, wireType: number, message: JsonObject): void {
  const { jsonName, type, container, keyType } = field;
  const codec = codecOf(type);
  if (container === 'map') {
    const readKey = (from: Reader): string => (codecOf(keyType!).read(from) as string | number).toString();
    r.entry((message[jsonName] ??= {}) as JsonObject, () => codec.read(r), codec.read(new Reader(zeros)), readKey);
  } else if (container === 'list') {
    const list = (message[jsonName] ??= []) as JsonValue[];
    const packed = wireType !== codec.wireType;
    if (packed) for (const end = r.uint32() + r.pos; r.pos < end;) list.push(codec.read(r));
    else list.push(codec.read(r));
  } else {
    message[jsonName] = codec.read(r);
  }
}
