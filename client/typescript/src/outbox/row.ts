// Converts a task to a row of the outbox table.
import { invalidField } from '../errors';
import { encodeTaskSpec, type TaskSpecInit } from '../gen/messages';
import { decodeMessage } from '../generic/messages';
import { checkSpec } from '../task_spec';
import { Reader, Writer } from '../wire';
import { checkTaskOptions } from './check';
import type { OutboxRow } from './types';

/** Also validates the task, while its transaction can still roll back. */
export function toRow(uid: string, spec: TaskSpecInit): OutboxRow {
  const { queue = '', type = '', payload = '', ...rest } = spec;
  const writer = new Writer();
  encodeTaskSpec(writer, rest);
  check(spec);
  const options = decodeMessage(new Reader(writer.written()), 'TaskSpec', writer.pos);
  checkTaskOptions(options);
  // Without contentType, the relay assumes JSON.
  const json = JSON.stringify({ contentType: '', ...options });
  return { uid, queue, type, payload: Buffer.from(payload), options: toAscii(json) };
}

function check(spec: TaskSpecInit): void {
  const { cache, tags = [] } = spec;
  if (cache !== undefined) throw invalidField('cache', 'is not allowed in an outbox row; pass cache: null');
  if (tags.length > 15) throw invalidField('tags', "must be at most 15, because the row's uid becomes a tag");
  checkSpec(spec, 16 << 20);
}

/** Every connection encoding preserves ASCII. */
function toAscii(json: string): string {
  return json.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
