// Remembers the installation to which a spool delivers, so that no other broker takes its files.
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { unlessGone } from './files';

export class Installation {
  private readonly path: string;
  private lastSeen = '';

  /** `endpoint` lists the client's configured addresses. */
  constructor(
    directory: string,
    readonly endpoint: string,
  ) {
    this.path = join(directory, 'installation');
  }

  async read(): Promise<string> {
    return (await unlessGone(readFile(this.path, 'utf8')))?.trim() ?? '';
  }

  /** Does not reject, because the broker has already accepted the tasks. */
  async record(id: string): Promise<void> {
    if (id === '' || id === this.lastSeen) return;
    this.lastSeen = id;
    try {
      if ((await this.read()) !== id) await writeFile(this.path, id, { mode: 0o600 });
    } catch (error) {
      console.error(`penstock: cannot write ${this.path}: ${(error as Error).message}`);
    }
  }
}
