// Reads a stored file in parts, and verifies it.
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { PenstockError } from '../errors';
import type * as api from '../gen/messages';
import { linkSignal, type FileCalls } from './calls';
import { toTaskFile } from './handle';
import type { OpenedFile, TaskFile } from './types';

const partBytes = 1 << 20;
const partsAhead = 3;

export type FileSelector = Pick<api.ReadFileRequestInit, 'taskId' | 'name' | 'input' | 'fileId' | 'fencingToken'> & {
  /** Of the caller's `TaskFile`. The broker stores one only for the files of the task. */
  contentType?: string;
};

export async function openStored(calls: FileCalls, selector: FileSelector, signal: AbortSignal): Promise<OpenedFile> {
  const { file, data } = await calls('read', { ...selector, length: partBytes }, signal);
  // The name may come to mean another file, as when the task completes.
  const request = { ...selector, name: undefined, fileId: file!.fileId, length: partBytes };
  const shown = toTaskFile({ ...file!, contentType: selector.contentType ?? file!.contentType });
  return new Download(shown, data, (offset, stop) => calls('read', { ...request, offset }, stop), signal);
}

class Download extends Readable implements OpenedFile {
  readonly #hash = createHash('sha256');
  readonly #stop = new AbortController();
  readonly #parts: Promise<{ data: Buffer }>[];
  readonly #readPart: (offset: number, signal: AbortSignal) => Promise<{ data: Buffer }>;
  readonly #unlink: () => void;
  #requested = partBytes;
  #received = 0;

  constructor(
    readonly file: TaskFile,
    data: Buffer,
    readPart: (offset: number, signal: AbortSignal) => Promise<{ data: Buffer }>,
    signal: AbortSignal,
  ) {
    super();
    this.#parts = [Promise.resolve({ data })];
    this.#readPart = readPart;
    this.#unlink = linkSignal(signal, this.#stop);
  }

  override _read(): void {
    // A listener of the last chunk may ask for more before the end is pushed.
    if (this.#parts.length === 0 && this.#received === this.file.size) return;
    this.#next().then(
      (data) => {
        if (data.length > 0) this.push(data);
        if (this.#received === this.file.size) this.push(null);
      },
      (error: unknown) => this.destroy(error as Error),
    );
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#unlink();
    this.#stop.abort();
    done(error);
  }

  async #next(): Promise<Buffer> {
    const { signal } = this.#stop;
    const { size, sha256 } = this.file;
    signal.throwIfAborted();
    for (; this.#parts.length <= partsAhead && this.#requested < size; this.#requested += partBytes) {
      const part = this.#readPart(this.#requested, signal);
      // Its error is thrown when its turn comes.
      part.catch(() => undefined);
      this.#parts.push(part);
    }
    const { data } = await this.#parts.shift()!;
    if (data.length !== Math.min(partBytes, size - this.#received)) throw this.#corruption('size');
    this.#hash.update(data);
    this.#received += data.length;
    if (this.#received === size && this.#hash.digest('hex') !== sha256) throw this.#corruption('SHA-256 checksum');
    return data;
  }

  #corruption(what: string): PenstockError {
    return new PenstockError('DATA_LOSS', `the content of the file '${this.file.name}' does not match its ${what}`);
  }
}
