// The payload editor of task and schedule dialogs. Payloads are edited as text, so large numbers keep their digits.
import { bytesOf, toBase64 } from '../api/values';
import type { TaskSpec } from '../gen/api';
import { textOf } from '../text/content';
import { ifGiven, parseCount } from '../text/parse';
import type { Field, Values } from './action';

export const newPayload: TaskSpec = { contentType: 'application/json', payload: btoa('{}') };

/** Returns no fields, and the reason, if editing could corrupt the payload. */
export function payloadEditor(
  { payload, contentType }: TaskSpec,
  readable: boolean,
): { fields: Field[]; note: string } {
  if (!readable) return { fields: [], note: 'Editing the payload requires the read-payloads permission.' };
  const text = textOf(bytesOf(payload));
  // A text area would rewrite carriage returns.
  if (text === undefined || text.includes('\r')) {
    return {
      fields: [],
      note: 'The payload is binary or contains carriage returns. To replace it, add --file to the command below.',
    };
  }
  const fields = [
    { name: 'content-type', label: 'Content type', initial: contentType, hint: 'Optional' },
    { name: 'payload', label: 'Payload', initial: text, multiline: true },
  ];
  return { fields, note: '' };
}

/** Throws if a payload that is declared as JSON is invalid. */
export function checkPayload({ payload = '', 'content-type': contentType = '' }: Values): void {
  if (!/^[^;]*[/+]json\s*(;|$)/i.test(contentType)) return;
  try {
    JSON.parse(payload);
  } catch (cause) {
    throw new Error(`Invalid JSON in the payload: ${(cause as Error).message}. Fix it, or change the content type`, {
      cause,
    });
  }
}

/** The fields of a TaskSpec for the `changes` among a dialog's `values`. */
export function specChanges(changes: Values, values: Values): TaskSpec {
  const { queue, type, priority, payload, 'content-type': contentType } = changes;
  if ((payload ?? contentType) !== undefined) checkPayload(values);
  const spec = {
    queue,
    type,
    contentType,
    priority: ifGiven(priority, parseCount),
    payload: payload && toBase64(payload),
  };
  return Object.fromEntries(Object.entries(spec).filter(([, value]) => value !== undefined));
}
