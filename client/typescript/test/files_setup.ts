// What the tests of files share.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import type { TestContext } from 'node:test';

export function temporaryDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'penstock-files-'));
  t.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

export async function bytesOf(content: Promise<Readable>): Promise<Buffer> {
  return Buffer.concat(await (await content).toArray());
}

export const textOf = async (content: Promise<Readable>): Promise<string> => String(await bytesOf(content));

/** A pattern whose period divides no part size. */
export const patterned = (size: number): Buffer<ArrayBuffer> => Buffer.alloc(size, '0123456789a');
