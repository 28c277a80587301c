// Remembers the installation to which a spool delivers, so that a test broker cannot take its files.
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { warn } from '../warnings';
import { unlessGone } from './files';

export class Installation {
  private readonly path: string;
  private lastSeen = '';

  /** `endpoint` lists the client's configured addresses. */
  constructor(
    private readonly directory: string,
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
      const previous = await this.read();
      if (previous === id) return;
      if (previous !== '') {
        warn(
          'changed-installation',
          this.directory,
          `spool ${this.directory} now delivers to another installation than before; give each installation its own spool directory`,
        );
      }
      await writeFile(this.path, id, { mode: 0o600 });
    } catch (error) {
      console.error(`penstock: cannot write ${this.path}: ${(error as Error).message}`);
    }
  }
}
