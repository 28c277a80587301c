// Writes a file's content to a path or a stream.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, statSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { finished } from 'node:stream';
import { invalidField, shown } from '../errors';
import { untilAborted } from './calls';
import { asPath } from './source';
import type { FileDestination, OpenedFile, TaskFile, WebWritable } from './types';

type Copy = (content: OpenedFile, signal: AbortSignal) => Promise<unknown>;

export async function downloadTo(
  destination: FileDestination,
  open: () => Promise<OpenedFile>,
  signal: AbortSignal,
): Promise<TaskFile> {
  const copy = copierFor(destination);
  const content = await open();
  try {
    await copy(content, signal);
    return content.file;
  } finally {
    content.destroy();
  }
}

function copierFor(destination: FileDestination): Copy {
  const path = asPath(destination, 'destination');
  if (path !== undefined) {
    // The rename would replace a device such as /dev/stdout.
    if (existsSync(path) && !statSync(path).isFile())
      throw invalidField('destination', `'${path}' is not a regular file; pass the path of a file, or a stream`);
    return (content) => toPath(content, path);
  }
  const { getWriter, write } = Object(destination) as Record<string, unknown>;
  if (typeof getWriter === 'function') return (content, signal) => toWeb(content, destination as WebWritable, signal);
  if (typeof write === 'function')
    return (content, signal) => toStream(content, destination as NodeJS.WritableStream, signal);
  throw invalidField('destination', `must be a path, a file URL or a writable stream, got ${shown(destination)}`);
}

async function toPath(content: OpenedFile, path: string): Promise<void> {
  const temporary = join(dirname(path), `.penstock-${randomUUID()}.tmp`);
  try {
    await writeFile(temporary, content, { flag: 'wx' });
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
}

async function toWeb(content: OpenedFile, stream: WebWritable, signal: AbortSignal): Promise<void> {
  const writer = stream.getWriter();
  try {
    for await (const chunk of content) await untilAborted(writer.write(chunk as Buffer), signal);
  } finally {
    writer.releaseLock();
  }
}

/** Unlike `pipeline`, this leaves no listeners on a stream that stays open. */
async function toStream(content: OpenedFile, stream: NodeJS.WritableStream, signal: AbortSignal): Promise<void> {
  const unwatch = finished(stream, { readable: false }, (error) =>
    content.destroy(error ?? invalidField('destination', 'the stream ended before the file was written')),
  );
  try {
    content.pipe(stream, { end: false });
    await untilAborted(once(content, 'end'), signal);
  } finally {
    content.unpipe(stream);
    unwatch();
  }
}
