// Reads the tasks that penstock/celery/_envelope.py stores. Their payloads contain what `argsrepr` and `kwargsrepr`
// hide, also for the rest of a chain or chord, so arguments come only from the metadata.
import { bytesOf, isFinal, seconds, stateOf } from '../api/values';
import type { Task, TaskSpec } from '../gen/api';

export const celeryHeader = 'celery';
const packedType = 'application/x-celery-message';
const uuid = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

export function isCeleryTask({ spec = {}, withheld }: Task): boolean {
  if (spec.contentType === packedType || spec.headers?.[celeryHeader]?.startsWith('{')) return true;
  // Without the headers, only the transport's fixed limits identify its tasks.
  return !!withheld && spec.retryPolicy?.maxAttempts === 100 && seconds(spec.runTimeout) === 30 * 86_400;
}

/** Whether the unique key only repeats Celery's ID, which is the first tag. */
export function keyRepeatsCeleryId(task: Task): boolean {
  const { uniqueKey: { key = '' } = {}, tags: [tag = ''] = [] } = task.spec ?? {};
  const onlyIdentifiersRemain = isFinal(stateOf(task.state)) && !task.inputKept;
  return onlyIdentifiersRemain ? uuid.test(tag) && `.${key}`.endsWith(`.${tag}`) : isCeleryTask(task);
}

function headersOf({ headers, payload }: TaskSpec): Record<string, unknown> {
  let metadata = headers?.[celeryHeader];
  if (metadata === undefined) {
    const bytes = bytesOf(payload);
    metadata = new TextDecoder().decode(bytes.subarray(0, bytes.indexOf(0x0a) + 1));
  }
  try {
    return { ...(JSON.parse(metadata) as { headers?: object }).headers };
  } catch {
    return {}; // Lists have no payloads, and Python writes NaN, which is not JSON.
  }
}

export interface CeleryCall {
  name?: string;
  retries?: string;
  args?: string;
  kwargs?: string;
}

/** A field is absent if the metadata lacks it, as in version 1 of Celery's protocol. */
export function celeryCallOf(spec: TaskSpec = {}): CeleryCall {
  const headers = headersOf(spec);
  const text = (name: string) => {
    const value = headers[name] ?? undefined;
    return typeof value === 'string' || value === undefined ? value : JSON.stringify(value);
  };
  const call = { name: text('shadow') || text('task'), retries: text('retries') };
  // Its arguments include the signature of the chord's body, whose own `argsrepr` is not applied.
  if (headers.task === 'celery.chord_unlock') return call;
  return { ...call, args: text('argsrepr'), kwargs: text('kwargsrepr') };
}
