// Calls an application's codec. Its `decode` cannot see the content type, and many JSON values are also valid Protobuf.
import { PenstockError, shown } from './errors';
import { fromJson } from './json/decode';
import type { AnyCodec } from './payload';

export const declaresJson = /^[^;]*[/+]json\s*(;|$)/i;
const declaresText = /^\s*text\//i;
const binarySuffix = /^[^;]*?(protobuf|(?<=[/+])proto|msgpack|cbor|avro)\s*(;|$)/i;

/** A codec's `fromJson` has thrown, for example for an enum name that only a newer schema has. */
export class ConversionError extends PenstockError {}

/** The encoding that a content type declares, if the library knows it. */
function encodingOf(contentType: string): string | undefined {
  if (declaresJson.test(contentType)) return 'json';
  const name = binarySuffix.exec(contentType)?.[1]?.toLowerCase();
  return name === 'proto' ? 'protobuf' : name;
}

export function encodeWith(codec: AnyCodec, value: unknown, sortKeys: boolean): Uint8Array {
  // A codec of another encoding may depend on the order of keys.
  const sorted = sortKeys && encodingOf(codec.contentType) !== undefined;
  return codec.encode(sorted ? withSortedKeys(value, new Set()) : value);
}

export function decodeWith(codec: AnyCodec, bytes: Buffer, contentType: string, field: string): unknown {
  if (contentType === codec.contentType || bytes.length === 0) return codec.decode(bytes);
  const [given, own] = [encodingOf(contentType), encodingOf(codec.contentType)];
  const mismatch = (remedy: string) =>
    new PenstockError(
      'INVALID_ARGUMENT',
      `the ${field} is ${contentType || 'untyped'}, but its codec reads ${codec.contentType}; ${remedy}`,
    );
  const json = given === 'json' && isJson(bytes);
  if (json && codec.fromJson !== undefined) return convert(codec, fromJson(bytes, field), field);
  if (own === undefined || own === given) return codec.decode(bytes);
  if (json) {
    if (own === 'protobuf' && /^\s*(null|\{\s*\})\s*$/.test(bytes.toString())) return codec.decode(Buffer.alloc(0));
    throw mismatch('give the codec a fromJson function');
  }
  if (given !== undefined && given !== 'json') throw mismatch('use the same encoding on both sides');
  const value: unknown = codec.decode(bytes);
  const doubtful = own !== 'json' && (given === 'json' || declaresText.test(contentType) || isJson(bytes));
  // A decoder skips unknown fields, so they are missing when the value is encoded again.
  if (doubtful && codec.encode(value).length < bytes.length) throw mismatch('set the content type of the data');
  return value;
}

function convert(codec: AnyCodec, value: unknown, field: string): unknown {
  try {
    return codec.fromJson!(value);
  } catch (cause) {
    const problem = Error.isError(cause) ? cause.message : shown(cause);
    throw new ConversionError('INVALID_ARGUMENT', `the codec cannot convert the ${field}: ${problem}`, { cause });
  }
}

function isJson(bytes: Buffer): boolean {
  // Spares most binary data the cost of an exception.
  if (!/^[ \t\r\n]*([-\d"[{tfn]|$)/.test(bytes.toString('latin1', 0, 16))) return false;
  try {
    JSON.parse(bytes.toString());
    return true;
  } catch {
    return false;
  }
}

/** Copies arrays, plain objects and protobuf.js messages. Other objects may have private state, and stay as they are. */
function withSortedKeys(value: unknown, ancestors: Set<object>): unknown {
  if (typeof value !== 'object' || value === null || ancestors.has(value)) return value;
  const prototype = Object.getPrototypeOf(value) as object | null;
  const plain = prototype === null || Object.getPrototypeOf(prototype) === null;
  if (!plain && !Array.isArray(value) && !isProtobufJsMessage(value)) return value;
  ancestors.add(value);
  const copy = Array.isArray(value) ? [] : (Object.create(prototype) as object);
  for (const key of [...Object.getOwnPropertyNames(value).sort(), ...Object.getOwnPropertySymbols(value)]) {
    const property = Object.getOwnPropertyDescriptor(value, key)!;
    if (property.enumerable && 'value' in property) property.value = withSortedKeys(property.value, ancestors);
    Object.defineProperty(copy, key, property);
  }
  ancestors.delete(value);
  return copy;
}

function isProtobufJsMessage({ constructor }: object): boolean {
  return typeof constructor === 'function' && 'encodeDelimited' in constructor;
}
