// The files of a spool.
import { accessSync, constants, existsSync, readFile } from 'node:fs';
import { readdir, rename, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PenstockError } from '../errors';
import { inGroups, isDiskFull, makeDirectory, syncDirectory, unlessGone, writeDurably } from './files';
import type { SpoolStatus } from './types';

export const blockBytes = 4096;
const fileName = /^\d{20}-[0-9a-f]{32}-(\d{1,10})\.task$/;
const abandonedAfter = 3_600_000;
const filesPerReuse = 100;
/** Faster for small files than the function of fs/promises. */
const readSmallFile = promisify(readFile);

/** File operations throw the errors of Node.js, which `translate` converts for callers. */
export class Directory {
  /** A summary of the last listing and of this client's later writes. */
  private known = { newest: '', bytes: 0, reuses: 0 };
  /** The newest file that this client has written, until it is known to be gone. */
  private written: string | undefined;
  private lastWrite: Promise<unknown> = Promise.resolve();

  constructor(
    readonly path: string,
    private readonly maxBytes: number,
  ) {
    try {
      makeDirectory(join(path, 'tmp'));
      makeDirectory(join(path, 'failed'));
      accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK);
    } catch (error) {
      throw this.translate(error);
    }
  }

  translate(error: unknown): PenstockError {
    if (error instanceof PenstockError) return error;
    const code = isDiskFull(error) ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION';
    return new PenstockError(code, `cannot use the spool ${this.path}: ${(error as Error).message}`, { cause: error });
  }

  /** In order and without gaps: one listing can miss a new file and still include its successor. */
  async deliverable(): Promise<string[]> {
    const newest = (await list(this.path)).at(-1) ?? '';
    return (await list(this.path)).filter((name) => name <= newest);
  }

  async status(): Promise<SpoolStatus> {
    const names = await list(this.path);
    const failed = await list(join(this.path, 'failed'));
    return { pending: names.length, pendingBytes: totalBytes(names), failed: failed.length };
  }

  async hasPending(): Promise<boolean> {
    return (await this.newestExists()) || (await list(this.path)).length > 0;
  }

  hasOwnPending(): boolean {
    if (this.written !== undefined && !existsSync(join(this.path, this.written))) this.written = undefined;
    return this.written !== undefined;
  }

  append(requestId: string, data: Buffer): Promise<void> {
    const write = this.lastWrite.then(() => this.write(requestId, data));
    this.lastWrite = Promise.allSettled([write]);
    return write;
  }

  read(name: string): Promise<Buffer | undefined> {
    return unlessGone(readSmallFile(join(this.path, name)));
  }

  async remove(names: readonly string[]): Promise<void> {
    for (const group of inGroups(names)) {
      await Promise.all(group.map((name) => unlessGone(unlink(join(this.path, name)))));
    }
    await syncDirectory(this.path);
  }

  async setAside(name: string, reason: string): Promise<void> {
    const target = join(this.path, 'failed', name);
    // An operator may have removed the directory with its contents.
    makeDirectory(join(this.path, 'failed'));
    const moved = await unlessGone(rename(join(this.path, name), target).then(() => true));
    if (!moved) return;
    console.error(`penstock: a spooled task was not delivered and is now in ${target}: ${reason}`);
    try {
      await writeDurably(`${target}.error`, `${reason}\n`);
    } catch (error) {
      console.error(`penstock: cannot write ${target}.error: ${(error as Error).message}`);
    }
  }

  async removeAbandoned(): Promise<void> {
    for (const name of await list(join(this.path, 'tmp'))) {
      const path = join(this.path, 'tmp', name);
      const file = await unlessGone(stat(path));
      if (file !== undefined && Date.now() - file.mtimeMs > abandonedAfter) await unlessGone(unlink(path));
    }
  }

  private async newestExists(): Promise<boolean> {
    const { newest } = this.known;
    return newest !== '' && (await unlessGone(stat(join(this.path, newest)))) !== undefined;
  }

  private async write(requestId: string, data: Buffer): Promise<void> {
    await this.checkRoom(rounded(data.length));
    const now = BigInt(Date.now()) * 1000n;
    const next = BigInt(this.known.newest.slice(0, 20)) + 1n;
    const name = `${String(now > next ? now : next).padStart(20, '0')}-${requestId}-${data.length}.task`;
    const temporary = join(this.path, 'tmp', name);
    // A cleanup job may have removed the empty directory.
    makeDirectory(join(this.path, 'tmp'));
    try {
      await writeDurably(temporary, data);
      await rename(temporary, join(this.path, name));
    } catch (error) {
      await unlessGone(unlink(temporary));
      throw error;
    }
    this.known.newest = this.written = name;
    this.known.bytes += rounded(data.length);
    await syncDirectory(this.path);
  }

  private async checkRoom(size: number): Promise<void> {
    if (this.known.reuses-- > 0 && this.known.bytes + size <= this.maxBytes && (await this.newestExists())) return;
    const names = await list(this.path);
    const reuses = Math.floor(names.length / filesPerReuse);
    this.known = { newest: names.at(-1) ?? '', bytes: totalBytes(names), reuses };
    if (this.known.bytes + size <= this.maxBytes) return;
    const message = `the spool ${this.path} is full at ${this.maxBytes} bytes; flush it or raise spoolMaxBytes`;
    throw new PenstockError('RESOURCE_EXHAUSTED', message, { limit: 'spoolMaxBytes' });
  }
}

export function sizeOf(name: string): number {
  return Number(fileName.exec(name)![1]);
}

async function list(path: string): Promise<string[]> {
  const names = (await unlessGone(readdir(path))) ?? [];
  return names.filter((name) => fileName.test(name)).sort();
}

function rounded(size: number): number {
  return Math.ceil(size / blockBytes) * blockBytes;
}

function totalBytes(names: readonly string[]): number {
  return names.reduce((sum, name) => sum + rounded(sizeOf(name)), 0);
}
