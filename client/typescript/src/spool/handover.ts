// Briefly holds back producers while the last files are delivered. Otherwise a busy spool would never be empty.
import { statSync } from 'node:fs';
import { unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { elapsed } from '../rpc/pause';
import { setTimeout, wallTime } from '../timers';
import { isDiskFull, unlessGone } from './files';

const marker = 'drain.handover';
const lifetime = 1000;
const retryAfter = 10_000;
const writeGrace = 50;
const pollInterval = 10;

/** Belongs to one pass. */
export class Handover {
  private started = -Infinity;

  constructor(private readonly directory: string) {}

  /** Also lets the writes in progress finish. */
  async holdProducers(): Promise<void> {
    if (elapsed() - this.started > retryAfter) {
      this.started = elapsed();
      try {
        await writeFile(join(this.directory, marker), '', { mode: 0o600 });
      } catch (error) {
        // A full disk holds producers back by itself.
        if (!isDiskFull(error)) throw error;
      }
    }
    if (elapsed() - this.started < lifetime) await sleep(writeGrace);
  }

  async end(): Promise<void> {
    await unlessGone(unlink(join(this.directory, marker)));
  }
}

export async function awaitHandover(directory: string, deadline: number): Promise<void> {
  while (elapsed() < deadline) {
    const file = statSync(join(directory, marker), { throwIfNoEntry: false });
    if (file === undefined || Math.abs(wallTime() - file.mtimeMs) > lifetime) return;
    await sleep(Math.min(pollInterval, deadline - elapsed()));
  }
}

function sleep(millis: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, millis));
}
