// The requests that move files. A client, a worker, a sandbox process and the test helpers each send them in their own way.
import * as api from '../gen/messages';
import { onAbort } from '../rpc/stops';
import type { Method } from '../wire';

interface Messages {
  upload: [api.UploadFileRequestInit, api.UploadFileResponse];
  abort: [api.AbortUploadRequestInit, api.AbortUploadResponse];
  attach: [api.AttachFileRequestInit, api.AttachFileResponse];
  read: [api.ReadFileRequestInit, api.ReadFileResponse];
  link: [api.CreateFileLinkRequestInit, api.CreateFileLinkResponse];
}

export type FileMethod = keyof Messages;
export type FileRequest<Name extends FileMethod> = Messages[Name][0];
export type FileResponse<Name extends FileMethod> = Messages[Name][1];

/** Sends one request, and retries it during an outage. */
export type FileCalls = <Name extends FileMethod>(
  method: Name,
  request: FileRequest<Name>,
  signal: AbortSignal,
) => Promise<FileResponse<Name>>;

export const fileMethods: { [Name in FileMethod]: Method<FileRequest<Name>, FileResponse<Name>> } = {
  upload: api.fileServiceUploadFile,
  abort: api.fileServiceAbortUpload,
  attach: api.fileServiceAttachFile,
  read: api.fileServiceReadFile,
  link: api.fileServiceCreateFileLink,
};

/** How long a failed call tries to delete its uploads. */
export const abortTimeout = 1000;

/** Aborts `controller` with `signal`. Returns a function that ends the link. */
export function linkSignal(signal: AbortSignal | undefined, controller: AbortController): () => void {
  const abort = (): void => controller.abort(signal!.reason);
  if (signal?.aborted) abort();
  else onAbort(signal, abort);
  return () => signal?.removeEventListener('abort', abort);
}

/** Stops waiting for work that cannot be aborted itself. */
export function untilAborted<Value>(work: Promise<Value>, signal: AbortSignal): Promise<Value> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason as Error);
    if (signal.aborted) abort();
    else onAbort(signal, abort);
    void work.then(resolve, reject).then(() => signal.removeEventListener('abort', abort));
  });
}
