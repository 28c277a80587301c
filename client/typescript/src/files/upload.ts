// Uploads files in parts, and deletes them again if their call fails.
import { createHash } from 'node:crypto';
import type * as api from '../gen/messages';
import { abortTimeout, linkSignal, untilAborted, type FileCalls } from './calls';
import { Parts, type DraftFile } from './source';

/** Any broker accepts this much. */
const firstPartBytes = 64 << 10;
const partsInFlight = 8;

export type UploadTarget = Pick<api.UploadFileRequestInit, 'queue' | 'keepFor' | 'taskId' | 'fencingToken'>;

/** The uploads of one call. */
export class Uploads {
  private readonly started: api.AbortUploadRequestInit[] = [];

  constructor(
    private readonly calls: FileCalls,
    private readonly signal: AbortSignal | undefined,
  ) {}

  /** `onRead` is called before the request of a file that needs only one. */
  async upload(
    draft: DraftFile,
    sizeHint: number | undefined,
    target: UploadTarget,
    onRead?: (size: number) => void,
  ): Promise<api.TaskFile> {
    this.signal?.throwIfAborted();
    const { name, contentType, content } = draft;
    const chunks = content!.open();
    const stop = new AbortController();
    const unlink = linkSignal(this.signal, stop);
    try {
      const sending = this.send(new Parts(name, chunks), { ...target, name, contentType, sizeHint }, stop, onRead);
      // A stream may stall indefinitely.
      return await untilAborted(sending, stop.signal);
    } finally {
      unlink();
      stop.abort();
      chunks.release();
    }
  }

  /** An upload that this fails to delete expires by itself, so the call's own error is the one to report. */
  async abort(): Promise<void> {
    const signal = AbortSignal.timeout(abortTimeout);
    await Promise.allSettled(this.started.splice(0).map((request) => this.calls('abort', request, signal)));
  }

  private async send(
    parts: Parts,
    header: api.UploadFileRequestInit,
    stop: AbortController,
    onRead: ((size: number) => void) | undefined,
  ): Promise<api.TaskFile> {
    const { signal } = stop;
    const hash = createHash('sha256');
    let data = await parts.read(firstPartBytes, signal);
    hash.update(data);
    const sha256 = data.length < firstPartBytes ? hash.digest('hex') : undefined;
    if (sha256 !== undefined) onRead?.(data.length);
    const { file, partSize } = await this.calls('upload', { ...header, data, sha256 }, signal);
    const { fileId } = file!;
    this.started.push({ queue: header.queue, fileId });
    if (sha256 !== undefined) return file!;
    const inFlight: Promise<unknown>[] = [];
    for (let offset = data.length; ; offset += data.length) {
      data = await parts.read(partSize, signal);
      hash.update(data);
      const request = { ...header, fileId, offset, data };
      if (data.length < partSize) {
        await Promise.all(inFlight);
        signal.throwIfAborted();
        return (await this.calls('upload', { ...request, sha256: hash.digest('hex') }, signal)).file!;
      }
      if (inFlight.length === partsInFlight) await inFlight.shift();
      signal.throwIfAborted();
      inFlight.push(this.calls('upload', request, signal).catch((error: unknown) => stop.abort(error)));
    }
  }
}
