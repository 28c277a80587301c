// Selects a task by ID, or by queue and unique key.
import { invalidField, PenstockError, shown } from './errors';
import { checkOptions } from './options';
import type { TaskKey, TaskTarget } from './task_types';

/** The fields of a request that select its task. */
export type Selector = { taskId: string } | TaskKey;

export function selectorOf(target: TaskTarget): Selector {
  if (typeof target !== 'object' || target === null) return { taskId: target };
  if ('id' in target) return { taskId: target.id };
  checkOptions(target, ['queue', 'uniqueKey'], 'target');
  const key = { queue: target.queue, uniqueKey: target.uniqueKey };
  for (const [name, value] of Object.entries(key)) {
    if (typeof value !== 'string' || value === '')
      throw invalidField(name, `must be a nonempty string, got ${shown(value)}`);
  }
  return key;
}

/** Rethrows the error of a call by key. An older broker ignores the key, and reports that IDs are missing. */
export function detectOldBroker(error: unknown): never {
  if (!(error instanceof PenstockError) || (error.field !== 'taskId' && error.field !== 'taskIds')) throw error;
  throw new PenstockError('UNIMPLEMENTED', 'the broker cannot find tasks by unique key; upgrade it');
}

export function callFor<Response>(
  target: TaskTarget,
  call: (selector: Selector) => Promise<Response>,
): Promise<Response> {
  const selector = selectorOf(target);
  return 'taskId' in selector ? call(selector) : call(selector).catch(detectOldBroker);
}
