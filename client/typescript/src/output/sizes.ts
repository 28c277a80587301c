// Upper bounds on the sizes of the parts of an Emit request.
import type { OutputWriteInit } from '../gen/messages';
import type { Limits } from '../worker/protocol';

export const batchOverhead = 128;
const writeOverhead = 40;
/** Covers the names of the queue and the step, and the overheads of one batch and one write. */
const requestOverhead = 1024;

export interface SizedWrite {
  write: OutputWriteInit;
  size: number;
}

/** Without the follow-up tasks of a checkpoint. */
export function sizeOf({ json = '', checkpoint = '', restartStep = '', step = restartStep }: OutputWriteInit): number {
  return Buffer.byteLength(json) + checkpoint.length + Buffer.byteLength(step) + writeOverhead;
}

export function countItems(writes: readonly OutputWriteInit[]): number {
  return writes.filter(({ json }) => json !== undefined).length;
}

/** The room for values in one request. */
export function requestRoom({ message }: Limits): number {
  return message - requestOverhead;
}
