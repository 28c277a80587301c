import type { Readable } from 'node:stream';
import type { CallSettings } from '../task_types';

/**
 * A stored file. It is plain JSON with the same field names in all languages, so it can be part of a payload, a result
 * or a step's result.
 */
export interface TaskFile {
  readonly name: string;
  readonly content_type: string;
  /** In bytes. */
  readonly size: number;
  /** In hexadecimal. */
  readonly sha256: string;
  /** Whoever knows it can give the file to a task. */
  readonly file_id: string;
}

/** The part of a web `ReadableStream` that the library uses. It fits the types of both Node.js and the DOM. */
export interface WebReadable {
  getReader(): { read(): Promise<{ done: boolean; value?: unknown }>; releaseLock(): void };
}

/** The same for a `WritableStream`. */
export interface WebWritable {
  getWriter(): { write(chunk: Uint8Array): Promise<void>; releaseLock(): void };
}

/** A string is a path. A stream is read once. A `TaskFile` is passed on without copying. */
export type FileContent =
  string | URL | Uint8Array | Blob | WebReadable | AsyncIterable<Uint8Array | string> | TaskFile;

/** The content type defaults to that of a Blob or `TaskFile`, or else follows from the extension of the file's name. */
export type FileSource = FileContent | { source: FileContent; contentType?: string | undefined };

/** Sources by name, or stored files under their own names. */
export type InputFiles = Readonly<Record<string, FileSource>> | readonly TaskFile[];

/** A path is replaced once the file is complete. A stream is not ended. */
export type FileDestination = string | URL | NodeJS.WritableStream | WebWritable;

/** A file's content. The stream fails with `DATA_LOSS` before its last chunk if the size or the checksum differs. */
export interface OpenedFile extends Readable {
  readonly file: TaskFile;
}

/** `timeout` limits each request, not the whole file. */
export interface FileOptions extends CallSettings {
  /** The name is that of an input. Default: of an output. */
  input?: boolean | undefined;
}
