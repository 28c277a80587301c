// Durable file operations.
import { closeSync, existsSync, fsyncSync, mkdirSync, openSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { constants } from 'node:os';
import { dirname } from 'node:path';

export function hasErrno(error: unknown, ...codes: string[]): boolean {
  return codes.includes((error as NodeJS.ErrnoException).code ?? '');
}

export function isDiskFull(error: unknown): boolean {
  // Node.js has no name for EDQUOT.
  return hasErrno(error, 'ENOSPC', 'EFBIG') || (error as NodeJS.ErrnoException).errno === -constants.errno.EDQUOT;
}

/** Resolves with undefined if the file is gone, as when another process has delivered it. */
export async function unlessGone<Value>(operation: Promise<Value>): Promise<Value | undefined> {
  try {
    return await operation;
  } catch (error) {
    if (hasErrno(error, 'ENOENT')) return undefined;
    throw error;
  }
}

/** Splits file names into groups that are small enough to be open at the same time. */
export function* inGroups(names: readonly string[]): Generator<string[]> {
  const size = 32;
  for (let start = 0; start < names.length; start += size) yield names.slice(start, start + size);
}

export function makeDirectory(path: string): void {
  if (existsSync(`${path}/.`)) return;
  makeDirectory(dirname(path));
  mkdirSync(path, { recursive: true, mode: 0o700 });
  const parent = openSync(dirname(path), 'r');
  try {
    fsyncSync(parent);
  } finally {
    closeSync(parent);
  }
}

export async function writeDurably(path: string, data: Uint8Array | string): Promise<void> {
  const file = await open(path, 'w', 0o600);
  try {
    await file.writeFile(data);
    await file.sync();
  } finally {
    await file.close();
  }
}

export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
