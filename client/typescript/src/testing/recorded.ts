import type { TaskSpec as SpecMessage } from '../gen/messages';
import { decodeValue, type Codecs } from '../payload';
import type { TaskSpec } from '../task_types';
import { Reader, Writer } from '../wire';

/** An enqueued task with its decoded payload. Durations are in milliseconds. */
export interface RecordedTask<Payload = unknown> extends Omit<TaskSpec, 'payload'> {
  payload: Payload;
}

/** @internal */
export function toRecorded(spec: SpecMessage, codecs: Codecs | undefined): RecordedTask {
  return { ...spec, payload: decodeValue(spec.payload, spec.contentType, codecs?.[spec.type]?.payload) };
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
