import type { TaskFile } from '../files/types';
import type { TaskSpec as SpecMessage } from '../gen/messages';
import { decodeValue, type Codecs } from '../payload';
import type { TaskSpec } from '../task_types';
import { Reader, Writer } from '../wire';
import type { FileStore } from './file_store';

/** A stored file with its content. */
export interface RecordedFile extends TaskFile {
  readonly data: Buffer;
}

/** An enqueued task with its decoded payload. Durations are in milliseconds. */
export interface RecordedTask<Payload = unknown> extends Omit<TaskSpec, 'payload'> {
  payload: Payload;
  /** The input files by name. */
  files?: Readonly<Record<string, RecordedFile>>;
}

/** @internal */
export function toRecorded(spec: SpecMessage, codecs: Codecs | undefined, store: FileStore): RecordedTask {
  const payload = decodeValue(spec.payload, spec.contentType, codecs?.[spec.type]?.payload);
  return { ...spec, payload, files: store.toRecorded(spec.files) };
}

/**
 * A message as its receiver would see it.
 * @internal
 */
export function overTheWire<Init, Message>(
  init: Init,
  encode: (w: Writer, init: Init) => void,
  decode: (r: Reader, end: number) => Message,
): Message {
  const w = new Writer();
  encode(w, init);
  return decode(new Reader(w.written()), w.pos);
}
