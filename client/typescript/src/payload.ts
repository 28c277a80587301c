// How values become the bytes of payloads and results, and values again.
import { invalidField, PenstockError } from './errors';

/** Makes bytes of values and values of bytes, for instance with the Protobuf library of your choice. */
export interface Codec<T = unknown> {
  /** What the bytes are, for instance `application/x-protobuf`. */
  contentType: string;
  encode(value: T): Uint8Array;
  decode(bytes: Uint8Array): T;
}

// eslint-disable-next-line @typescript-eslint/no-explicit-any
export type AnyCodec = Codec<any>;

/** The codecs of some types of tasks. Types without one have JSON, or bytes where a Uint8Array is given. */
export type Codecs = Readonly<Record<string, { payload?: AnyCodec; result?: AnyCodec }>>;

/** Bytes that say what they are: a payload, or the result of a handler, such as `new Raw(pdf, 'application/pdf')`. */
export class Raw {
  constructor(
    readonly bytes: Uint8Array | string,
    readonly contentType: string,
  ) {}
}

export interface Encoded {
  /** A text is sent as UTF-8. */
  bytes: Uint8Array | string | undefined;
  contentType: string | undefined;
}

const json = 'application/json';

export function encodeValue(value: unknown, codec: AnyCodec | undefined, field: string): Encoded {
  if (codec !== undefined) return { bytes: codec.encode(value), contentType: codec.contentType };
  if (value === undefined) return { bytes: undefined, contentType: undefined };
  if (value instanceof Raw) return value;
  if (value instanceof Uint8Array) return { bytes: value, contentType: 'application/octet-stream' };
  return { bytes: toJson(value, field), contentType: json };
}

/** The value in bytes of a content type. Bytes of no type, as from the command line, may be JSON or not. */
export function decodeValue(bytes: Buffer, contentType: string, codec: AnyCodec | undefined): unknown {
  if (codec !== undefined) return codec.decode(bytes);
  if (contentType === json || /^application\/(.*\+)?json\b/.test(contentType)) return fromJson(bytes);
  if (contentType.startsWith('text/')) return bytes.toString();
  if (contentType !== '') return bytes;
  if (bytes.length === 0) return undefined;
  try {
    return JSON.parse(bytes.toString()) as unknown;
  } catch {
    return bytes;
  }
}

function fromJson(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString()) as unknown;
  } catch (error) {
    throw new PenstockError('INVALID_ARGUMENT', `it is no JSON: ${(error as Error).message}`, { cause: error });
  }
}

/** JSON of a value, or an error that names what JSON would lose. */
export function toJson(value: unknown, field: string): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (error) {
    throw (
      lossIn(value, field) ?? invalidField(field, `cannot be made JSON: ${(error as Error).message}`, { cause: error })
    );
  }
  if (text === undefined || !isWhole(value)) {
    const loss = lossIn(value, field);
    if (loss !== undefined) throw loss;
  }
  return text;
}

/** Whether JSON has a form for all of a value, which does not contain itself. */
function isWhole(value: unknown): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object') return false;
  if (Array.isArray(value)) {
    for (const part of value) if (!isWhole(part)) return false;
    return true;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const key in value) {
    const part = (value as Record<string, unknown>)[key];
    if (part !== undefined && !isWhole(part)) return false;
  }
  return true;
}

/** Finds what JSON has no form for: an error that names it. */
function lossIn(root: unknown, field: string): PenstockError | undefined {
  const above = new Set<object>();
  const look = (value: unknown, path: string): PenstockError | undefined => {
    const problem = problemOf(value);
    if (problem !== undefined) return invalidField(path, problem);
    if (value === null || typeof value !== 'object' || 'toJSON' in value) return undefined;
    if (above.has(value)) return invalidField(path, 'contains itself, which JSON has no form for');
    above.add(value);
    const list = Array.isArray(value);
    for (const [key, part] of Object.entries(value)) {
      // JSON leaves these out of objects, as if they were not there.
      if (!list && (part === undefined || typeof part === 'function' || typeof part === 'symbol')) continue;
      const loss = look(part, list ? `${path}[${key}]` : `${path}.${key}`);
      if (loss !== undefined) return loss;
    }
    above.delete(value);
    return undefined;
  };
  return look(root, field);
}

function problemOf(value: unknown): string | undefined {
  const none = 'which JSON has no form for';
  if (typeof value === 'bigint') return `is a BigInt, ${none}; send it as a text`;
  if (typeof value === 'number' && !Number.isFinite(value)) return `is ${value}, ${none}`;
  if (value === undefined) return `is undefined, ${none}; use null`;
  if (typeof value === 'function' || typeof value === 'symbol') return `is a ${typeof value}, ${none}`;
  if (value instanceof Date && Number.isNaN(value.getTime())) return `is an invalid Date, ${none}`;
  if (value instanceof Map || value instanceof Set)
    return `is a ${value.constructor.name}, ${none}; use an object or array`;
  if (value instanceof Promise) return `is a Promise, ${none}; await it`;
  if (value instanceof Error && !('toJSON' in value)) return `is an Error, ${none}; send its message`;
  if (value instanceof RegExp) return `is a RegExp, ${none}; send it as a text`;
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) {
    return `is binary data, ${none}; send a Uint8Array alone, or a text in Base64`;
  }
  return undefined;
}
