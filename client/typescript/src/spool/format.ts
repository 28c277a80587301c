// The contents of a spool file.
import { createHash } from 'node:crypto';
import { decodeEnqueueManyRequest, taskServiceEnqueueMany, type EnqueueManyResponse } from '../gen/messages';
import { Reader, type Method } from '../wire';

const headerBytes = 40;

/** Sends a serialized request unchanged, so that the fields of a newer writer are preserved. */
export const enqueueSerialized: Method<Buffer, EnqueueManyResponse> = {
  ...taskServiceEnqueueMany,
  encode: (writer, request) => writer.copy(request),
};

function header(request: Buffer): Buffer {
  return Buffer.concat([Buffer.from('PSTKSPL1'), createHash('sha256').update(request).digest()]);
}

export function toFile(request: Buffer): Buffer {
  return Buffer.concat([header(request), request]);
}

export interface StoredRequest {
  bytes: Buffer;
  tasks: number;
}

/** Returns undefined if the file is corrupt. */
export function fromFile(file: Buffer): StoredRequest | undefined {
  const request = file.subarray(headerBytes);
  return header(request).equals(file.subarray(0, headerBytes)) ? parse(request) : undefined;
}

class BoundedReader extends Reader {
  override uint32(): number {
    if (this.pos >= this.buffer.length) throw new RangeError('the message is truncated');
    return super.uint32();
  }
}

function parse(bytes: Buffer): StoredRequest | undefined {
  const reader = new BoundedReader(bytes);
  try {
    const { tasks } = decodeEnqueueManyRequest(reader, bytes.length);
    return reader.pos === bytes.length ? { bytes, tasks: tasks.length } : undefined;
  } catch {
    return undefined;
  }
}
