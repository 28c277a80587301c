// The advisory lock that lets one process at a time deliver a spool. It is synchronous, so that an exit can release it.
import { closeSync, openSync, rmSync, statSync } from 'node:fs';
import { utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { hasErrno, isDiskFull, unlessGone } from './files';

const staleAfter = 15_000;

export class DrainLock {
  private readonly path: string;
  private held = false;

  constructor(directory: string) {
    this.path = join(directory, 'drain.lock');
  }

  /** Returns whether the caller may deliver. */
  acquire(): boolean {
    if (this.create()) return true;
    const file = statSync(this.path, { throwIfNoEntry: false });
    if (file !== undefined) {
      if (Math.abs(Date.now() - file.mtimeMs) <= staleAfter) return false;
      rmSync(this.path, { force: true });
    }
    return this.create();
  }

  async refresh(): Promise<void> {
    const now = Date.now() / 1000;
    await unlessGone(utimes(this.path, now, now));
  }

  readonly release = (): void => {
    if (!this.held) return;
    this.held = false;
    process.off('exit', this.release);
    rmSync(this.path, { force: true });
  };

  private create(): boolean {
    try {
      closeSync(openSync(this.path, 'wx', 0o600));
      this.held = true;
      process.on('exit', this.release);
    } catch (error) {
      if (hasErrno(error, 'EEXIST')) return false;
      // Only delivery frees the space, so it continues without the lock.
      if (!isDiskFull(error)) throw error;
    }
    return true;
  }
}
