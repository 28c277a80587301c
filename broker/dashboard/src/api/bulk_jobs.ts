// Bulk jobs on a fixed set of tasks. The dashboard never changes tasks by filter alone, because a filter can match
// tasks that the user has neither seen nor counted.
import type { BulkAction, BulkJob, BulkJobSpec, SeenTask, StateCount, Task, TaskFilter } from '../gen/api';
import { asCallError, call, CallError } from './connect';
import { num, stateOf, states, type State } from './values';

/** Tasks of one queue, identified by what the user saw of them or by the dry run that counted them. */
export interface Batch {
  filter: TaskFilter;
  size: number;
  states?: StateCount[];
  seenTasks?: SeenTask[];
  dryRunJobId?: string;
}

/** The broker leaves the task alone if it has been edited, has finished or has been redriven since. */
export const seenOf = ({ taskId, revision, endTime }: Task): SeenTask => ({ taskId, revision, endTime });

/** States without tasks are omitted. */
export function countsByState(batches: Batch[]): [State, number][] {
  const counts = batches.flatMap((batch) => batch.states ?? []);
  const total = (state: State) =>
    counts.reduce((sum, one) => sum + (stateOf(one.state) === state ? num(one.count) : 0), 0);
  return states.map((state): [State, number] => [state, total(state)]).filter(([, tasks]) => tasks > 0);
}

export const sizeOf = (batches: Batch[]): number => batches.reduce((sum, { size }) => sum + size, 0);

export const isRunning = (job: BulkJob): boolean => job.state === 'BULK_JOB_STATE_RUNNING';

export function warningsOf(job: BulkJob): string[] {
  const { compensatedWorkflowIds: ids = [] } = job;
  const warnings = [...(job.warnings ?? [])];
  if (job.superseded) warnings.push(`skipped ${job.superseded} superseded by a newer task with the same unique key`);
  if (job.expired) warnings.push(`skipped ${job.expired} expired; redrive each from its own page`);
  const skipped = `skipped workflows with undone steps or cancelled children; retry each from the first step that must run again: ${ids.join(', ')}`;
  return ids.length > 0 ? [...warnings, skipped] : warnings;
}

/** Throws if the job fails or is stopped. Aborting `signal` stops the job. */
export async function waitForJob(
  started: BulkJob,
  report: (job: BulkJob) => void,
  signal?: AbortSignal,
): Promise<BulkJob> {
  let job = started;
  for (let wait = 20; isRunning(job); wait = Math.min(2 * wait, 500)) {
    await new Promise((resolve) => setTimeout(resolve, wait));
    const method = signal?.aborted ? 'BulkService/StopBulkJob' : 'BulkService/GetBulkJob';
    ({ job = {} } = await call(method, { jobId: job.jobId }));
    report(job);
  }
  if (job.state !== 'BULK_JOB_STATE_DONE') throw new CallError('aborted', job.error ?? 'the bulk job was stopped');
  return job;
}

/** Returns the finished job. Without `seenTasks`, the broker remembers which tasks matched. */
export async function dryRun(
  action: BulkAction,
  { filter, seenTasks }: Omit<Batch, 'size'>,
  signal: AbortSignal,
  report: (matched: number) => void,
): Promise<BulkJob> {
  signal.throwIfAborted();
  const spec = { action, filter, dryRun: true, keepSelection: !seenTasks };
  const { job = {} } = await (seenTasks || filter.uniqueKey
    ? call('BulkService/StartSelectedBulkJob', { spec, seenTasks })
    : call('BulkService/StartBulkJob', { spec }));
  return waitForJob(job, ({ matched }) => report(num(matched)), signal);
}

export async function startBatch(
  { filter, seenTasks, dryRunJobId }: Batch,
  spec: BulkJobSpec,
  requestId: string,
): Promise<BulkJob> {
  try {
    const request = { spec: { ...spec, filter }, requestId, seenTasks, dryRunJobId };
    return (await call('BulkService/StartSelectedBulkJob', request)).job ?? {};
  } catch (thrown) {
    const { code, message } = asCallError(thrown);
    if ((code === 'not_found' || code === 'failed_precondition') && dryRunJobId)
      throw new CallError(code, `${message}. Reopen this dialog to count again`);
    throw thrown;
  }
}
