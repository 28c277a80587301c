// Turns the child tasks of steps into specs, through the worker's enqueue middleware.
import { PenstockError } from '../errors';
import type { TaskSpecInit } from '../gen/messages';
import { withOwnPayload } from '../propagation/descendants';
import { specOf } from '../task_spec';
import type { NewTask } from '../task_types';
import { isInstance, reportError } from '../worker/error_report';
import { RejectError } from '../worker/outcomes';
import type { ContextLinks } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';

export type PreparedChild = () => TaskSpecInit | Promise<TaskSpecInit>;

/** Starts immediately, because the caller may modify its arguments. Only a step that is not stored needs the result. */
export function prepareChild(task: TaskContext, { codecs }: ContextLinks, child: NewTask): PreparedChild {
  const prepared = task.descendants?.prepare(child, (final) => specOf(final, codecs));
  if (prepared !== undefined) return () => prepared.catch(failAttempt);
  const spec = withOwnPayload(specOf(child, codecs));
  return () => spec;
}

/** An invalid step stops its task, but middleware may succeed in the next attempt. */
function failAttempt(cause: unknown): never {
  if (isInstance(cause, PenstockError) || isInstance(cause, RejectError)) throw cause;
  throw new PenstockError('UNKNOWN', `enqueue middleware failed: ${reportError(cause).message}`, { cause });
}
