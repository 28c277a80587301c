import { types } from 'node:util';
import { invalidField } from '../errors';
import { toJson } from '../json/encode';
import type { Limits } from '../worker/protocol';
import { requestRoom } from './sizes';

/** `JSON.stringify` escapes a surrogate only if it is unpaired. */
const loneSurrogate = /(?<!\\)(?:\\\\)*\\ud[89a-f]/;

/** Serializes an emitted value, or throws `INVALID_ARGUMENT`. */
export function encodeItem(value: unknown, limits: Limits): string {
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value))
    throw invalidField('value', 'is binary data, but output items are JSON; emit decoded text or a Base64 string');
  if (
    types.isGeneratorObject(value) ||
    (Symbol.asyncIterator in (Object(value) as object) && !('toJSON' in (Object(value) as object)))
  )
    throw invalidField('value', 'is a generator or stream; loop over it, and emit each item');
  const json = toJson(value, 'value');
  if (json.includes('\\ud') && loneSurrogate.test(json))
    throw invalidField('value', 'contains half of a surrogate pair; split text only between code points');
  const size = Buffer.byteLength(json);
  const max = Math.min(limits.result, requestRoom(limits));
  if (size <= max) return json;
  const limit = max === limits.result ? 'limits.result' : 'limits.message';
  const problem = `must be at most ${max} bytes as JSON (the broker's ${limit}), got ${size}; emit it in parts`;
  throw invalidField('value', problem, { limit });
}
