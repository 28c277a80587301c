// Gives the kinds of content that can be uploaded one interface.
import { access, constants, open, stat } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { types } from 'node:util';
import { invalidField, PenstockError, shown } from '../errors';
import type * as api from '../gen/messages';
import { checkOptions, isRecord } from '../options';
import { asStoredFile } from './handle';
import type { WebReadable } from './types';

export interface Chunks {
  next(): Promise<{ done?: boolean | undefined; value?: unknown }>;
  /** Closes what the library has opened, and leaves the caller's stream open. */
  release(): void;
}

export interface Content {
  /** Rejects if the content cannot be read. Resolves with its size, if that is known. */
  inspect(): Promise<number | undefined>;
  open(): Chunks;
}

/** A stored file, or one that still has `content` to upload. */
export interface DraftFile extends Partial<api.TaskFile> {
  name: string;
  content?: Content | undefined;
}

const kinds = 'a path, a file URL, a Uint8Array, a Blob, a stream, an async iterable or a TaskFile';
const pathShownMax = 256;
const readBytesMax = 1 << 20;
/** A second upload from one of these would silently store an empty file. */
const consumed = new WeakSet<object>();
const ignore = (): undefined => undefined;

/** Separates `{ source, contentType }`. `field` names the source in errors. */
export function unwrap(given: unknown, field: string): { source: unknown; contentType?: string | undefined } {
  if (!hasOptions(given)) return { source: given };
  checkOptions(given, ['source', 'contentType'], field);
  return given;
}

export function toDraft(name: string, given: unknown, field: string): DraftFile {
  const { source, contentType } = unwrap(given, field);
  const stored = asStoredFile(source);
  if (stored !== undefined) return { ...stored, name, contentType: contentType ?? stored.contentType };
  if (!isBlob(source)) return { name, contentType, content: contentOf(source, field) };
  const content: Content = {
    inspect: () => Promise.resolve(source.size),
    open: () => ownChunks(source.stream()[Symbol.asyncIterator]()),
  };
  return { name, contentType: contentType ?? (source.type || undefined), content };
}

/** Returns undefined unless `value` is a string or a URL. */
export function asPath(value: unknown, field: string): string | undefined {
  if (typeof value === 'string') return value;
  if (Object.prototype.toString.call(value) !== '[object URL]') return undefined;
  const { protocol, href } = value as URL;
  if (protocol === 'file:') return fileURLToPath(href);
  throw invalidField(field, `a URL must have the scheme 'file:', got ${shown(protocol)}; pass a stream instead`);
}

/** A stream may fail before its turn, which would end the process. Its iterator throws that error later. */
export function deferError(given: unknown): void {
  const source = withoutOptions(given);
  if (isNodeStream(source) && !source.listeners('error').includes(ignore)) source.once('error', ignore);
}

/** Fails a stream that will not be read to its end, so that its writer does not wait forever. */
export function abandon(given: unknown, error: Error): void {
  const source = withoutOptions(given);
  deferError(source);
  // Destroying the request of an HTTP server would close its connection before the response.
  const isRequest = typeof (Object(source) as { method?: unknown }).method === 'string';
  if (isNodeStream(source) && !source.readableEnded && !isRequest) source.destroy(error);
  // This fails only for a stream that has another reader, or an error of its own.
  if (isWebStream(source)) void Promise.allSettled([(source as Partial<ReadableStream>).cancel?.(error)]);
}

function hasOptions(given: unknown): given is { source: unknown; contentType?: string } {
  return isRecord(given) && Object.hasOwn(given, 'source') && !(Symbol.asyncIterator in given);
}

function withoutOptions(given: unknown): unknown {
  return hasOptions(given) ? given.source : given;
}

function isNodeStream(value: unknown): value is Readable {
  const { iterator, on } = Object(value) as Record<string, unknown>;
  return typeof iterator === 'function' && typeof on === 'function';
}

function isWebStream(value: unknown): value is WebReadable {
  return typeof (Object(value) as Record<string, unknown>)['getReader'] === 'function';
}

function isBlob(value: unknown): value is Blob {
  const { stream, size } = Object(value) as Partial<Blob>;
  return typeof stream === 'function' && typeof size === 'number';
}

function contentOf(source: unknown, field: string): Content {
  const path = asPath(source, field);
  if (path !== undefined) return { inspect: () => inspectPath(path, field), open: () => ownChunks(readPath(path)) };
  if (types.isUint8Array(source))
    return { inspect: () => Promise.resolve(source.length), open: () => oneChunk(source) };
  const inspect = (): Promise<undefined> => Promise.resolve(undefined);
  if (isWebStream(source)) return { inspect, open: () => webChunks(source, field) };
  if (isNodeStream(source)) {
    deferError(source);
    return { inspect, open: () => nodeChunks(source, field) };
  }
  if (Symbol.asyncIterator in (Object(source) as object))
    return { inspect, open: () => iteratorChunks(source as AsyncIterable<unknown>, field) };
  throw invalidField(field, `must be ${kinds}, got ${shown(source)}`);
}

async function inspectPath(path: string, field: string): Promise<number | undefined> {
  const name = `'${path.slice(0, pathShownMax)}'`;
  const stats = await access(path, constants.R_OK)
    .then(() => stat(path))
    .catch((cause: unknown) => {
      const problem = `cannot read the path ${name} (${(cause as NodeJS.ErrnoException).code})`;
      throw invalidField(field, `${problem}; a string is a path, so pass text as Buffer.from(text)`, { cause });
    });
  if (stats.isDirectory()) throw invalidField(field, `the path ${name} is a directory; pass each of its files`);
  return stats.isFile() ? stats.size : undefined;
}

/** Reuses its buffer, because `Parts` copies each chunk before it takes the next. */
async function* readPath(path: string): AsyncGenerator<Uint8Array> {
  const file = await open(path);
  try {
    const before = await file.stat();
    const buffer = Buffer.allocUnsafeSlow(Math.min(before.size || Infinity, readBytesMax));
    for (let count; (count = (await file.read(buffer, 0, buffer.length, null)).bytesRead) > 0;)
      yield buffer.subarray(0, count);
    const after = await file.stat();
    if (!before.isFile() || (after.size === before.size && after.mtimeMs === before.mtimeMs)) return;
    const problem = `the file '${path}' changed while it was read; finish writing it first`;
    throw new PenstockError('FAILED_PRECONDITION', problem);
  } finally {
    await file.close();
  }
}

function consume(stream: object, field: string): void {
  if (consumed.has(stream) || (stream as Partial<Readable>).readableEnded)
    throw invalidField(field, 'the stream has already been read; pass a new stream for each upload');
  consumed.add(stream);
}

function oneChunk(value: Uint8Array): Chunks {
  const chunks = [value].values();
  return { next: () => Promise.resolve(chunks.next()), release: () => undefined };
}

function ownChunks(iterator: AsyncIterator<unknown>): Chunks {
  // `return` waits for a pending read, and can only fail with an error that `next` has reported.
  return { next: () => iterator.next(), release: () => void Promise.allSettled([iterator.return?.()]) };
}

function nodeChunks(stream: Readable, field: string): Chunks {
  consume(stream, field);
  if (stream.readableFlowing || stream.listenerCount('data') > 0)
    throw invalidField(field, "the stream is flowing, so it may have lost data; remove its 'data' listener or pipe");
  return ownChunks(stream.iterator({ destroyOnReturn: false }));
}

function webChunks(stream: WebReadable, field: string): Chunks {
  consume(stream, field);
  const reader = stream.getReader();
  return { next: () => reader.read(), release: () => reader.releaseLock() };
}

function iteratorChunks(iterable: AsyncIterable<unknown>, field: string): Chunks {
  const iterator = iterable[Symbol.asyncIterator]();
  consume(iterator, field);
  // Ending any other iterator may close the caller's stream.
  if (types.isGeneratorObject(iterable)) return ownChunks(iterator);
  return { next: () => iterator.next(), release: () => undefined };
}

/** Cuts chunks of any size into parts. */
export class Parts {
  private rest: Uint8Array = new Uint8Array();

  constructor(
    private readonly name: string,
    private readonly chunks: Chunks,
  ) {}

  /** Only the last part is shorter than `size`. */
  async read(size: number, signal: AbortSignal): Promise<Buffer> {
    const part = Buffer.allocUnsafeSlow(size);
    for (let filled = 0; ;) {
      const count = Math.min(size - filled, this.rest.length);
      part.set(this.rest.subarray(0, count), filled);
      this.rest = this.rest.subarray(count);
      if ((filled += count) === size) return part;
      signal.throwIfAborted();
      const { done, value } = await this.chunks.next();
      if (done) return part.subarray(0, filled);
      this.rest = this.toBytes(value);
    }
  }

  private toBytes(chunk: unknown): Uint8Array {
    if (typeof chunk === 'string') return Buffer.from(chunk);
    if (types.isUint8Array(chunk)) return chunk;
    const problem = `the stream of the file '${this.name}' must yield Uint8Arrays or strings, got ${shown(chunk)}`;
    throw new PenstockError('INVALID_ARGUMENT', problem);
  }
}
