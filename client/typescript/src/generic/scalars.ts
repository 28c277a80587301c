// Converts between proto3 JSON and the wire format for types whose JSON form is a string, number or boolean.
import { invalidField, shown, type PenstockError } from '../errors';
import { decodeFieldMask, encodeFieldMask } from '../gen/messages';
import type { Reader, Writer } from '../wire';
import type { JsonValue } from './types';

export interface ValueCodec {
  wireType: 0 | 1 | 2 | 5;
  write(w: Writer, value: unknown, path: string): void;
  read(r: Reader): JsonValue;
}

export function mismatch(path: string, expected: string, value: unknown): PenstockError {
  return invalidField(path, `expected ${expected}, got ${shown(value)}`);
}

function match(pattern: RegExp, expected: string, value: unknown, path: string): RegExpExecArray {
  const found = typeof value === 'string' ? pattern.exec(value) : null;
  if (found === null) throw mismatch(path, expected, value);
  return found;
}

function integer(bits: 32 | 64, signed: boolean, fixed = false): ValueCodec {
  const wrap = (value: bigint): bigint => (signed ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value));
  const expected = `${signed ? 'a' : 'an unsigned'} ${bits}-bit integer${bits === 64 ? ' (a bigint or string from 2^53 on)' : ''}`;
  return {
    wireType: fixed ? (bits === 64 ? 1 : 5) : 0,
    write(w, value, path) {
      const exact = typeof value === 'bigint' || Number.isSafeInteger(value);
      const number = BigInt(exact ? (value as bigint | number) : match(/^-?\d+$/, expected, value, path)[0]);
      if (wrap(number) !== number) throw mismatch(path, expected, value);
      if (!fixed) w.long(number, path);
      else if (bits === 64) w.fixed64(number, path);
      else w.fixed32(Number(number), path);
    },
    read: (r) => (bits === 64 ? String : Number)(fixed ? r[`fixed${bits}`]() : wrap(BigInt(r.wide()))),
  };
}

export function enumeration(numbers: Record<string, number>): ValueCodec {
  const names = Object.keys(numbers);
  return {
    wireType: 0,
    write(w, value, path) {
      const number = typeof value === 'string' ? numbers[value] : value;
      if (typeof number !== 'number') throw mismatch(path, `one of ${names.join(', ')}`, value);
      w.int32(number, path);
    },
    read(r) {
      const number = r.int32();
      return names.find((name) => numbers[name] === number) ?? number;
    },
  };
}

const string: ValueCodec = {
  wireType: 2,
  write(w, value, path) {
    if (typeof value !== 'string') throw mismatch(path, 'a string', value);
    if (/\p{Surrogate}/u.test(value)) throw mismatch(path, 'valid Unicode', value);
    w.string(value, path);
  },
  read: (r) => r.string(),
};

const bytes: ValueCodec = {
  wireType: 2,
  write(w, value, path) {
    const digits = match(/^([\w+/-]*)={0,2}$/, 'a Base64 string', value, path)[1]!;
    if (digits.length % 4 === 1) throw mismatch(path, 'a Base64 string', value);
    w.raw(Buffer.from(digits, 'base64'));
  },
  read: (r) => r.bytes().toString('base64'),
};

const double: ValueCodec = {
  wireType: 1,
  write(w, value, path) {
    if (typeof value !== 'number') match(/^(NaN|-?Infinity|-?\d+(\.\d+)?([eE][+-]?\d+)?)$/, 'a number', value, path);
    w.double(Number(value), path);
  },
  read(r) {
    const value = r.double();
    return Number.isFinite(value) ? value : String(value);
  },
};

const parseNanos = (digits = ''): number => Number(digits.padEnd(9, '0'));
/** A fraction of 0, 3, 6 or 9 digits. */
const formatNanos = (nanos: number): string => `.${String(Math.abs(nanos)).padStart(9, '0')}`.replace(/\.?(000)+$/, '');
const maxDurationSeconds = 315_576_000_000;

const duration: ValueCodec = {
  wireType: 2,
  write(w, value, path) {
    const [, minus, seconds, fraction] = match(/^(-?)(\d+)(?:\.(\d{1,9}))?s$/, "a duration such as '90s'", value, path);
    if (Number(seconds) > maxDurationSeconds) throw mismatch(path, 'a duration of at most 10,000 years', value);
    const sign = minus ? -1 : 1;
    w.moment(sign * Number(seconds), sign * parseNanos(fraction), path);
  },
  read(r) {
    const { seconds, nanos } = r.moment();
    return `${seconds < 0 || nanos < 0 ? '-' : ''}${Math.abs(seconds)}${formatNanos(nanos)}s`;
  },
};

const timestamp: ValueCodec = {
  wireType: 2,
  write(w, value, path) {
    const expected = "a timestamp such as '2030-01-31T12:00:00Z'";
    const pattern = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/;
    const [, local, fraction, zone] = match(pattern, expected, value, path);
    const millis = Date.parse(`${local}${zone}`);
    // Date turns February 30 into a day in March.
    if (Number.isNaN(millis) || !new Date(`${local}Z`).toISOString().startsWith(local!))
      throw mismatch(path, expected, value);
    w.moment(millis / 1000, parseNanos(fraction), path);
  },
  read(r) {
    const { seconds, nanos } = r.moment();
    return new Date(seconds * 1000).toISOString().replace('.000', formatNanos(nanos));
  },
};

const fieldMask: ValueCodec = {
  wireType: 2,
  write(w, value, path) {
    const [mask] = match(/^([a-z\d.]+(,[a-z\d.]+)*)?$/i, 'camelCase paths separated by commas', value, path);
    const paths = mask === '' ? [] : mask.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`).split(',');
    const start = w.begin();
    encodeFieldMask(w, { paths });
    w.end(start);
  },
  read(r) {
    const { paths } = decodeFieldMask(r, r.uint32() + r.pos);
    return paths.join(',').replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
  },
};

export const scalars: Record<string, ValueCodec> = {
  string,
  bytes,
  double,
  bool: { wireType: 0, write: (w, value, path) => w.bool(value as boolean, path), read: (r) => r.bool() },
  int32: integer(32, true),
  uint32: integer(32, false),
  int64: integer(64, true),
  uint64: integer(64, false),
  fixed32: integer(32, false, true),
  fixed64: integer(64, false, true),
  'google.protobuf.Duration': duration,
  'google.protobuf.Timestamp': timestamp,
  'google.protobuf.FieldMask': fieldMask,
};
