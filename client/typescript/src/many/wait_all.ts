// Waits for any number of tasks with WaitTasks.
import { invalidField, PenstockError, shown } from '../errors';
import type { Task } from '../gen/messages';
import { elapsed } from '../rpc/pause';
import { statusError } from '../rpc/status';
import type { Waits } from '../waits';

export const requestTasksMax = 1000;

/** By task ID: the finished task, or the reason why it cannot be awaited. */
export type Outcomes = Map<string, Task | PenstockError>;

export function idOf(task: unknown, index: number): string {
  const id = typeof task === 'string' ? task : (Object(task) as { id?: unknown }).id;
  if (typeof id === 'string') return id;
  throw invalidField(`tasks[${index}]`, `must be a task or its ID, got ${shown(task)}`);
}

export async function waitForAll(
  waits: Waits,
  ids: readonly string[],
  timeout: number,
  signal: AbortSignal | undefined,
): Promise<Outcomes> {
  const deadline = elapsed() + timeout;
  const outcomes: Outcomes = new Map();
  const distinct = [...new Set(ids)];
  let taskIds: string[] = [];
  for (let next = 0; outcomes.size < distinct.length;) {
    while (taskIds.length < requestTasksMax && next < distinct.length) taskIds.push(distinct[next++]!);
    const entries = await waits.waitForSome(taskIds, deadline, signal);
    if (entries.length === 0) {
      const progress = `${outcomes.size} of ${distinct.length} tasks are known to be finished`;
      throw new PenstockError('DEADLINE_EXCEEDED', `not all tasks are finished yet: ${progress}`);
    }
    for (const { index, task, errorCode, errorMessage } of entries)
      outcomes.set(taskIds[index]!, task ?? statusError(errorCode, errorMessage, []));
    taskIds = taskIds.filter((id) => !outcomes.has(id));
  }
  return outcomes;
}
