// Converts a task to a row of the outbox table.
import { invalidField } from '../errors';
import { encodeTaskSpec, type TaskSpecInit } from '../gen/messages';
import { decodeMessage } from '../generic/messages';
import type { JsonObject } from '../generic/types';
import { checkSpec } from '../task_spec';
import { Reader, Writer } from '../wire';
import type { OutboxRow } from './types';

const day = 86_400;
/** The limits of task.proto, in seconds. */
const durations: Record<string, [min: number, max: number]> = {
  delay: [0, 36_500 * day],
  startWithin: [0.001, 365 * day],
  lifeTimeout: [0.001, 365 * day],
  runTimeout: [0.001, 30 * day],
  resultRetention: [0, 365 * day],
};

/** Also validates the task, while its transaction can still roll back. */
export function toRow(uid: string, spec: TaskSpecInit): OutboxRow {
  const { queue = '', type = '', payload = '', ...rest } = spec;
  const writer = new Writer();
  encodeTaskSpec(writer, rest);
  check(spec);
  const options = decodeMessage(new Reader(writer.written()), 'TaskSpec', writer.pos);
  checkTimes(options);
  // Without contentType, the relay assumes JSON.
  const json = JSON.stringify({ contentType: '', ...options });
  return { uid, queue, type, payload: Buffer.from(payload), options: toAscii(json) };
}

function check(spec: TaskSpecInit): void {
  const { cache, tags = [], key = '', group = '', uniqueKey, contentType = '', headers = {} } = spec;
  if (cache !== undefined) throw invalidField('cache', 'is not allowed in an outbox row; pass cache: null');
  if (tags.length > 15) throw invalidField('tags', "must be at most 15, because the row's uid becomes a tag");
  checkSpec(spec, 16 << 20);
  for (const tag of tags) checkSize('tags', tag, 1, 128);
  checkSize('key', key, 0, 256);
  checkSize('group', group, 0, 256);
  if (uniqueKey !== undefined) checkSize('uniqueKey', uniqueKey.key ?? '', 1, 256);
  checkSize('contentType', contentType, 0, 128);
  for (const name of Object.keys(headers)) checkSize('headers', name, 1, 256);
}

function checkTimes(options: JsonObject): void {
  if ('startWithin' in options && 'expireTime' in options) {
    throw invalidField('startWithin', 'set startWithin or expireTime, not both');
  }
  for (const [field, [min, max]] of Object.entries(durations)) {
    const text = options[field];
    if (typeof text !== 'string') continue;
    const seconds = parseFloat(text);
    if (seconds < min || seconds > max) throw invalidField(field, `must be ${min}s to ${max}s, got ${text}`);
  }
}

function checkSize(field: string, text: string, min: number, max: number): void {
  const size = Buffer.byteLength(text);
  if (size < min || size > max) throw invalidField(field, `must have ${min} to ${max} bytes, got ${size}`);
}

/** Every connection encoding preserves ASCII. */
function toAscii(json: string): string {
  return json.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
