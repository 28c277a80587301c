// Warns about tasks that bypass enqueue middleware and so lack what it adds.
import type { NewTask, TaskOptions } from '../task_types';
import { warn } from '../warnings';
import type { TaskContext } from '../worker/task_context';
import { applicationHeaders } from './headers';

type Context = Pick<TaskOptions, 'headers' | 'group'>;

/** What middleware has last added to a task in this process. */
const added = { headers: [] as string[], group: false };

export function recordAdditions(given: NewTask | undefined, final: NewTask | undefined): void {
  added.group ||= !given?.group && Boolean(final?.group);
  if (given?.headers !== final?.headers) added.headers = missing(applicationHeaders(final?.headers), given);
}

export function checkScheduledTask(schedule: string, task: Context): void {
  const lost = describe(missing(added.headers, task), added.group && !task.group);
  if (lost === '') return;
  warn(
    'skipped-middleware',
    schedule,
    `the ticks of the schedule ${schedule} bypass enqueue middleware, so they lack ${lost}; set that in the schedule's task`,
  );
}

/** The producer may be another process, so any header of the parent may come from middleware. */
export function checkDescendant(parent: TaskContext, task: Context, kind: 'child' | 'follow-up'): void {
  const lost = describe(missing(applicationHeaders(parent.headers), task), false);
  if (lost === '') return;
  parent.warn(
    'skipped-middleware',
    `a ${kind} task lacks ${lost} of this task, because a client's middleware does not see it; set the worker's option enqueueMiddleware, to [] if this is intended`,
  );
}

function missing(names: string[], task: Context | undefined): string[] {
  return names.filter((name) => task?.headers?.[name] === undefined);
}

function describe(headers: string[], group: boolean): string {
  return [...headers.slice(0, 3).map((name) => `the header ${name}`), ...(group ? ['the group'] : [])].join(' and ');
}
