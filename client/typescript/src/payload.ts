// How values become the bytes of payloads and results, and values again.
import { isUtf8 } from 'node:buffer';
import { types } from 'node:util';
import { declaresJson, decodeWith, encodeWith } from './codecs';
import { invalidField, PenstockError, shown } from './errors';
import { brand } from './identity';
import { fromJson } from './json/decode';
import { toJson } from './json/encode';
import { checkOptions, isRecord } from './options';

/** Makes bytes of values and values of bytes, for instance with the Protobuf library of your choice. */
export interface Codec<T = unknown> {
  /** What the bytes are, for instance `application/x-protobuf`. */
  contentType: string;
  encode(value: T): Uint8Array;
  decode(bytes: Uint8Array): T;
  /** Converts parsed data whose content type declares JSON, such as an item of a graph's fan-out. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any
  fromJson?(value: any): T;
}

// eslint-disable-next-line @typescript-eslint/no-explicit-any
export type AnyCodec = Codec<any>;

/** The codecs of some types of tasks. Types without one have JSON, or bytes where a Uint8Array is given. */
export type Codecs = Readonly<Record<string, { payload?: AnyCodec; result?: AnyCodec }>>;

/** Bytes that say what they are: a payload, or the result of a handler, such as `new Raw(pdf, 'application/pdf')`. */
export class Raw {
  static {
    brand(this, 'Raw');
  }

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
// Types such as application/json-rpc do not declare JSON, but passing them raw would silently change payloads.
const jsonVariant = /^application\/([^;]*\+)?json\b/;

export function encodeValue(
  value: unknown,
  codec: AnyCodec | undefined,
  field: string,
  sortKeys = false,
  exact = false,
): Encoded {
  if (codec !== undefined) return { bytes: encodeWith(codec, value, sortKeys), contentType: codec.contentType };
  if (value === undefined) return { bytes: undefined, contentType: undefined };
  if (value instanceof Raw) return value;
  if (ArrayBuffer.isView(value) && types.isUint8Array(value))
    return { bytes: value, contentType: 'application/octet-stream' };
  return { bytes: toJson(value, field, sortKeys, exact), contentType: json };
}

/** The value in bytes of a content type. Bytes of no type, as from the command line, may be JSON or not. */
export function decodeValue(
  bytes: Buffer,
  contentType: string,
  codec: AnyCodec | undefined,
  field = 'payload',
): unknown {
  if (codec !== undefined) return decodeWith(codec, bytes, contentType, field);
  if (contentType !== json && contentType !== '' && !jsonVariant.test(contentType) && !declaresJson.test(contentType))
    return contentType.startsWith('text/') && isUtf8(bytes) ? bytes.toString() : bytes;
  if (bytes.length === 0) return undefined;
  try {
    return fromJson(bytes, field);
  } catch (error) {
    if (error instanceof PenstockError) throw error;
    if (contentType === '') return bytes;
    throw new PenstockError('INVALID_ARGUMENT', `invalid JSON: ${(error as Error).message}`, { cause: error });
  }
}

/** Validates the option `codecs`. A misplaced codec would silently fall back to JSON. */
export function checkCodecs(codecs: Codecs | undefined): void {
  if (codecs === undefined) return;
  if (!isRecord(codecs))
    throw invalidField('codecs', `must be an object with task types as keys, got ${shown(codecs)}`);
  for (const [type, pair] of Object.entries(codecs)) checkOptions(pair, ['payload', 'result'], `codecs.${type}`);
}
