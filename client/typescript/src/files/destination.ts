// Writes a file's content to a path or a stream.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, realpathSync, statSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { finished } from 'node:stream';
import { invalidField, shown } from '../errors';
import { linkSignal, untilAborted } from './calls';
import { asPath } from './source';
import type { FileDestination, OpenedFile, TaskFile, WebWritable } from './types';

interface Sink {
  copy(content: OpenedFile): Promise<void>;
  unwatch?: () => void;
}

export async function downloadTo(
  destination: FileDestination,
  open: (signal: AbortSignal) => Promise<OpenedFile>,
  signal: AbortSignal | undefined,
): Promise<TaskFile> {
  const stop = new AbortController();
  const sink = sinkFor(destination, stop);
  const unlink = linkSignal(signal, stop);
  let content: OpenedFile | undefined;
  try {
    content = await open(stop.signal);
    await sink.copy(content);
    return content.file;
  } finally {
    content?.destroy();
    sink.unwatch?.();
    unlink();
  }
}

function sinkFor(destination: FileDestination, stop: AbortController): Sink {
  const path = asPath(destination, 'destination');
  if (path !== undefined) return pathSink(path);
  const { getWriter, write } = Object(destination) as Record<string, unknown>;
  if (typeof getWriter === 'function')
    return { copy: (content) => toWeb(content, destination as WebWritable, stop.signal) };
  if (typeof write === 'function') return streamSink(destination as NodeJS.WritableStream, stop);
  throw invalidField('destination', `must be a path, a file URL or a writable stream, got ${shown(destination)}`);
}

function pathSink(path: string): Sink {
  if (!existsSync(dirname(path))) throw invalidField('destination', `the directory '${dirname(path)}' does not exist`);
  const old = statSync(path, { throwIfNoEntry: false });
  if (old === undefined) return { copy: (content) => replace(path, content) };
  // The rename would replace a device or a symbolic link, such as /dev/stdout.
  if (old.isFile()) return { copy: (content) => replace(realpathSync(path), content, old.mode & 0o777) };
  throw invalidField('destination', `'${path}' is not a regular file; pass the path of a file, or a stream`);
}

async function replace(path: string, content: OpenedFile, mode?: number): Promise<void> {
  const temporary = join(dirname(path), `.penstock-${randomUUID()}.tmp`);
  try {
    await writeFile(temporary, content, { flag: 'wx', mode });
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

/** The stream may fail before the first response. Unlike `pipeline`, this leaves no listeners on one that stays open. */
function streamSink(stream: NodeJS.WritableStream, stop: AbortController): Sink {
  const unwatch = finished(stream, { readable: false }, (error) =>
    stop.abort(error ?? invalidField('destination', 'the stream ended before the file was written')),
  );
  const copy = async (content: OpenedFile): Promise<void> => {
    try {
      content.pipe(stream, { end: false });
      await untilAborted(once(content, 'end'), stop.signal);
    } finally {
      content.unpipe(stream);
    }
  };
  return { copy, unwatch };
}
