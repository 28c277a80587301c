// Selects a task by ID, or by queue and unique key.
import { invalidField, shown } from './errors';
import { checkOptions } from './options';
import { checkName } from './task_spec';
import type { TaskKey, TaskTarget } from './task_types';

/** The fields of a request that select its task. */
export type Selector = { taskId: string; type?: string | undefined } | TaskKey;

export function selectorOf(target: TaskTarget): Selector {
  if (typeof target !== 'object' || target === null) return { taskId: target };
  if ('id' in target) return { taskId: target.id };
  checkOptions(target, ['queue', 'uniqueKey', 'type', 'group'], 'target');
  const key = { queue: target.queue, uniqueKey: target.uniqueKey };
  for (const [name, value] of Object.entries(key)) {
    if (typeof value !== 'string' || value === '')
      throw invalidField(name, `must be a nonempty string, got ${shown(value)}`);
  }
  const { type, group } = target;
  if (type !== undefined) checkName(type, 'type');
  if (group !== undefined && typeof group !== 'string')
    throw invalidField('group', `must be a string, got ${shown(group)}`);
  return { ...key, type, group };
}
