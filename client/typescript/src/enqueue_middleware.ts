import type { EnqueuedTask } from './client';
import { withNumericCost } from './costs/check';
import { invalidField, shown } from './errors';
import { abandonStreams, deferStreamErrors } from './files/inputs';
import type { NewTask } from './task_types';

/**
 * Wraps every call that takes a task. It passes the tasks, or changed copies, to `next` and returns that result. A task
 * that was spooled, or passed to `enqueueIn`, `enqueueAllIn` or `invalidateCache`, has an empty `id` there. So does any
 * task in a worker.
 */
export type EnqueueMiddleware = (
  tasks: readonly Readonly<NewTask>[],
  next: (tasks: readonly NewTask[]) => Promise<EnqueuedTask[]>,
) => Promise<EnqueuedTask[]>;

/** Calls `send` through the middleware, the first one outermost. */
export function enqueueThrough(
  middleware: readonly EnqueueMiddleware[],
  tasks: readonly NewTask[],
  send: (tasks: readonly NewTask[]) => Promise<EnqueuedTask[]>,
): Promise<EnqueuedTask[]> {
  const enqueued = enter(middleware, middleware.length === 0 ? tasks : tasks.map(withNumericCost), send);
  if (!tasks.some(hasFiles)) return enqueued;
  deferStreamErrors(tasks);
  return enqueued.catch((error: unknown) => {
    abandonStreams(tasks, error);
    throw error;
  });
}

function hasFiles(task: NewTask | undefined): boolean {
  return task?.files !== undefined;
}

async function enter(
  [outer, ...inner]: readonly EnqueueMiddleware[],
  tasks: readonly NewTask[],
  send: (tasks: readonly NewTask[]) => Promise<EnqueuedTask[]>,
): Promise<EnqueuedTask[]> {
  if (outer === undefined) return send(tasks);
  const count = tasks.length;
  const check = (list: unknown, rule: string): void => {
    if (Array.isArray(list) && list.length === count) return;
    throw invalidField('middleware', `must ${rule}: expected an array of length ${count}, got ${shown(list)}`);
  };
  const enqueued = await outer(tasks, async (changed) => {
    check(changed, 'pass all tasks to next()');
    return enter(inner, changed, send);
  });
  check(enqueued, 'return the result of next()');
  return enqueued;
}
