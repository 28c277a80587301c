// Protobuf's wire format. The messages are in gen/messages.ts.
import { Buffer } from 'node:buffer';
import { types } from 'node:util';
import { invalidField, shown } from './errors';
import { isRecord } from './options';
import { toMillis, type Moment, type Span } from './span';

export type { Moment, Span } from './span';

/** A 64-bit number: a bigint from 2^53 on. */
export type Wide = number | bigint;

export interface Method<Request, Response> {
  path: string;
  encode: (w: Writer, message: Request) => void;
  decode: (r: Reader, end: number) => Response;
}

export const noBytes: Buffer = Buffer.alloc(0);

const withOffset = /\d:\d\d(:\d\d(\.\d+)?)? ?(Z|GMT|UTC|[+-]\d\d)/i;
const two32 = 0x1_0000_0000;
const f64 = new Float64Array(1);
const f64Bytes = new Uint8Array(f64.buffer);

function varintSize(value: number): number {
  return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x20_0000 ? 3 : value < 0x1000_0000 ? 4 : 5;
}

/** Writes into one buffer, which grows. Values are checked: what is no number or text would be sent as something else. */
export class Writer {
  buffer: Buffer;
  pos = 0;

  /** A `pooled` buffer is cheaper to allocate, but shares its memory with others. */
  constructor(size = 256, pooled = false) {
    this.buffer = pooled ? Buffer.allocUnsafe(size) : Buffer.allocUnsafeSlow(size);
  }

  /** What was written. It shares its bytes with the writer. */
  written(): Buffer {
    return this.buffer.subarray(0, this.pos);
  }

  need(size: number): void {
    if (this.pos + size <= this.buffer.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(this.buffer.length * 2, this.pos + size));
    this.buffer.copy(larger, 0, 0, this.pos);
    this.buffer = larger;
  }

  tag(tag: number): void {
    this.varint(tag);
  }

  varint(value: number): void {
    if (this.pos + 5 > this.buffer.length) this.need(5);
    while (value >= 0x80) {
      this.buffer[this.pos++] = (value & 0x7f) | 0x80;
      value >>>= 7;
    }
    this.buffer[this.pos++] = value;
  }

  /** Begins a part with its length before it, which `end` writes. */
  begin(): number {
    if (this.pos >= this.buffer.length) this.need(1);
    return this.pos++;
  }

  end(at: number): void {
    const size = this.pos - at - 1;
    if (size < 0x80) {
      this.buffer[at] = size;
      return;
    }
    const more = varintSize(size) - 1;
    this.need(more);
    this.buffer.copyWithin(at + 1 + more, at + 1, this.pos);
    this.pos = at;
    this.varint(size);
    this.pos += size;
  }

  uint32(value: number, field: string): void {
    if (!Number.isInteger(value) || value < 0 || value >= two32) {
      throw invalidField(field, `must be a non-negative integer, got ${shown(value)}`);
    }
    this.varint(value);
  }

  int32(value: number, field: string): void {
    if (!Number.isInteger(value) || value < -two32 / 2 || value >= two32 / 2) {
      throw invalidField(field, `must be an integer, got ${shown(value)}`);
    }
    if (value < 0) this.big(BigInt(value));
    else this.varint(value);
  }

  long(value: Wide, field: string): void {
    if (typeof value === 'bigint') return this.big(value);
    if (!Number.isSafeInteger(value)) throw invalidField(field, `must be an integer, got ${shown(value)}`);
    if (value < 0) return this.big(BigInt(value));
    this.need(10);
    while (value >= two32 / 2) {
      this.buffer[this.pos++] = (value % 0x80) | 0x80;
      value = Math.floor(value / 0x80);
    }
    this.varint(value);
  }

  private big(value: bigint): void {
    this.need(10);
    let rest = BigInt.asUintN(64, value);
    for (; rest >= 0x80n; rest >>= 7n) this.buffer[this.pos++] = Number(rest & 0x7fn) | 0x80;
    this.buffer[this.pos++] = Number(rest);
  }

  bool(value: boolean, field: string): void {
    if (typeof value !== 'boolean') throw invalidField(field, `must be true or false, got ${shown(value)}`);
    this.varint(value ? 1 : 0);
  }

  double(value: number, field: string): void {
    if (typeof value !== 'number') throw invalidField(field, `must be a number, got ${shown(value)}`);
    this.need(8);
    f64[0] = value;
    this.buffer.set(f64Bytes, this.pos);
    this.pos += 8;
  }

  fixed32(value: number, field: string): void {
    if (value >>> 0 !== value) throw invalidField(field, `must fit 32 unsigned bits, got ${shown(value)}`);
    this.need(4);
    this.pos = this.buffer.writeUInt32LE(value, this.pos);
  }

  fixed64(value: bigint, field: string): void {
    if (BigInt.asUintN(64, value) !== value) throw invalidField(field, `must fit 64 unsigned bits, got ${value}`);
    this.need(8);
    this.pos = this.buffer.writeBigUInt64LE(value, this.pos);
  }

  enum(numbers: Record<string, number>, word: string, field: string): void {
    const value = Object.hasOwn(numbers, word) ? numbers[word] : undefined;
    if (value === undefined) {
      throw invalidField(field, `must be one of ${Object.keys(numbers).join(', ')}, got ${shown(word)}`);
    }
    this.varint(value);
  }

  string(value: string, field: string): void {
    if (typeof value !== 'string') throw invalidField(field, `must be a string, got ${shown(value)}`);
    this.text(value);
  }

  raw(value: Uint8Array): void {
    this.varint(value.length);
    this.need(value.length);
    this.buffer.set(value, this.pos);
    this.pos += value.length;
  }

  /** Bytes that are written already. */
  copy(bytes: Uint8Array, from = 0, to = bytes.length): void {
    const size = to - from;
    this.need(size);
    const { buffer } = this;
    if (size < 64) {
      for (let i = from; i < to; i++) buffer[this.pos++] = bytes[i]!;
      return;
    }
    buffer.set(from === 0 && to === bytes.length ? bytes : bytes.subarray(from, to), this.pos);
    this.pos += size;
  }

  private text(value: string): void {
    const length = value.length;
    this.need(length * 3 + 5);
    const buffer = this.buffer;
    if (length < 40) {
      let pos = this.pos;
      buffer[pos++] = length;
      let i = 0;
      for (; i < length; i++) {
        const code = value.charCodeAt(i);
        if (code >= 0x80) break;
        buffer[pos++] = code;
      }
      if (i === length) {
        this.pos = pos;
        return;
      }
    }
    // Mostly there are as many bytes as characters.
    const guess = varintSize(length);
    const start = this.pos + guess;
    const size = buffer.write(value, start);
    const real = varintSize(size);
    if (real !== guess) buffer.copyWithin(this.pos + real, start, start + size);
    this.varint(size);
    this.pos += size;
  }

  bytes(value: Uint8Array | string, field: string): void {
    if (typeof value === 'string') return this.text(value);
    if (!types.isUint8Array(value)) throw invalidField(field, `must be a Uint8Array, got ${shown(value)}`);
    this.raw(value);
  }

  span(value: Span, field: string): void {
    const millis = toMillis(value, field);
    const seconds = Math.trunc(millis / 1000);
    const nanos = Math.round((millis - seconds * 1000) * 1e6);
    this.moment(seconds, nanos, field);
  }

  time(value: Moment, field: string): void {
    const millis = types.isDate(value) ? value.getTime() : typeof value === 'string' ? Date.parse(value) : NaN;
    if (Number.isNaN(millis)) {
      throw invalidField(
        field,
        `must be a valid Date, or a string such as '2030-01-31T12:00:00Z', got ${shown(value)}`,
      );
    }
    if (typeof value === 'string' && !withOffset.test(value)) {
      throw invalidField(
        field,
        `has no UTC offset; pass a Date, or a string such as '2030-01-31T12:00:00Z', got ${shown(value)}`,
      );
    }
    const seconds = Math.floor(millis / 1000);
    // A text may be more exact than a Date.
    const fraction = typeof value === 'string' ? /\.(\d{1,9})/.exec(value)?.[1] : undefined;
    const nanos = fraction === undefined ? (millis - seconds * 1000) * 1e6 : Number(fraction.padEnd(9, '0'));
    this.moment(seconds, nanos, field);
  }

  moment(seconds: number, nanos: number, field: string): void {
    const at = this.begin();
    if (seconds !== 0) {
      this.tag(8);
      this.long(seconds, field);
    }
    if (nanos !== 0) {
      this.tag(16);
      this.int32(nanos, field);
    }
    this.end(at);
  }

  /** Two members of a oneof are set. The receiver would silently keep the last. */
  conflict(field: string, other: string): never {
    throw invalidField(field, `set ${other} or ${field}, not both`);
  }

  list<T>(value: readonly T[], field: string): readonly T[] {
    if (!Array.isArray(value)) throw invalidField(field, `must be an array, got ${shown(value)}`);
    return value as readonly T[];
  }

  record<T extends object>(value: T, field: string): T {
    if (!isRecord(value)) {
      throw invalidField(field, `must be an object, got ${shown(value)}`);
    }
    return value;
  }
}

const nameBytesMax = 64;
/** Short ASCII strings that were read before, by a hash of their bytes. */
const names = new Array<string>(256).fill('');

/** Queues, types and content types recur. Finding one again is cheaper than decoding it, and V8 keeps its hash. */
function nameIn(buffer: Buffer, start: number, size: number): string {
  const slot = (size * 61 + buffer[start]! * 31 + buffer[start + (size >> 1)]! * 7 + buffer[start + size - 1]!) & 255;
  const known = names[slot]!;
  if (known.length === size) {
    let i = 0;
    while (i < size && known.charCodeAt(i) === buffer[start + i]) i++;
    if (i === size) return known;
  }
  const text = buffer.toString('utf8', start, start + size);
  if (text.length === size) names[slot] = text;
  return text;
}

/** Reads a message. What it returns as bytes shares them with the message. */
export class Reader {
  constructor(
    readonly buffer: Buffer,
    public pos = 0,
  ) {}

  uint32(): number {
    const buffer = this.buffer;
    let byte = buffer[this.pos++]!;
    if (byte < 0x80) return byte;
    let value = byte & 0x7f;
    for (let shift = 7; shift < 35; shift += 7) {
      byte = buffer[this.pos++]!;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value >>> 0;
    }
    // The rest of a negative number of 32 bits.
    while (buffer[this.pos++]! >= 0x80);
    return value >>> 0;
  }

  int32(): number {
    return this.uint32() | 0;
  }

  bool(): boolean {
    return this.uint32() !== 0;
  }

  /** A number of 64 bits that fits into one of JavaScript's. */
  long(): number {
    const value = this.wide();
    return typeof value === 'number' ? value : Number(BigInt.asIntN(64, value));
  }

  /** A number of 64 bits from 0 on. */
  wide(): Wide {
    let value = 0;
    let factor = 1;
    for (let i = 0; i < 7; i++) {
      const byte = this.buffer[this.pos++]!;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
      factor *= 0x80;
    }
    // The lower 49 bits are read; what is above them comes in three bytes at most.
    let high = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = this.buffer[this.pos++]!;
      high |= (byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    return high < 16 ? value + high * factor : BigInt.asUintN(64, (BigInt(high) << 49n) | BigInt(value));
  }

  double(): number {
    for (let i = 0; i < 8; i++) f64Bytes[i] = this.buffer[this.pos++]!;
    return f64[0]!;
  }

  fixed32(): number {
    this.pos += 4;
    return this.buffer.readUInt32LE(this.pos - 4);
  }

  fixed64(): bigint {
    this.pos += 8;
    return this.buffer.readBigUInt64LE(this.pos - 8);
  }

  string(): string {
    const size = this.uint32();
    const start = this.pos;
    this.pos += size;
    if (size === 0) return '';
    return size > nameBytesMax ? this.buffer.toString('utf8', start, this.pos) : nameIn(this.buffer, start, size);
  }

  bytes(): Buffer {
    const size = this.uint32();
    const start = this.pos;
    this.pos += size;
    return this.buffer.subarray(start, this.pos);
  }

  span(): number {
    const { seconds, nanos } = this.moment();
    return seconds * 1000 + nanos / 1e6;
  }

  time(): Date {
    const { seconds, nanos } = this.moment();
    return new Date(seconds * 1000 + Math.floor(nanos / 1e6));
  }

  moment(): { seconds: number; nanos: number } {
    let seconds = 0;
    let nanos = 0;
    for (const end = this.uint32() + this.pos; this.pos < end;) {
      const tag = this.uint32();
      if (tag === 8) seconds = this.long();
      else if (tag === 16) nanos = this.int32();
      else this.skip(tag & 7);
    }
    return { seconds, nanos };
  }

  entry<T>(record: Record<string, T>, read: () => T, zero: T, readKey = (r: Reader): string => r.string()): void {
    let key: string | undefined;
    let value = zero;
    for (const end = this.uint32() + this.pos; this.pos < end;) {
      const tag = this.uint32();
      if (tag >>> 3 === 1) key = readKey(this);
      else if (tag >>> 3 === 2) value = read();
      else this.skip(tag & 7);
    }
    key ??= readKey(new Reader(Buffer.alloc(8))); // an omitted key has its type's default value
    // Not by assignment, for a key may be called __proto__.
    Object.defineProperty(record, key, { value, enumerable: true, writable: true, configurable: true });
  }

  skip(wireType: number): void {
    if (wireType === 0) while (this.buffer[this.pos++]! >= 0x80);
    else if (wireType === 1) this.pos += 8;
    else if (wireType === 2) this.pos = this.uint32() + this.pos;
    else if (wireType === 5) this.pos += 4;
    else throw new Error(`the message has a field of the unknown wire type ${wireType}`);
  }
}
