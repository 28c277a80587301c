// Where the tasks of a bulk job are. A job keeps no list of them, so the link is the narrowest filter that has them.
import { isRunning } from '../api/bulk_jobs';
import type { BulkJob } from '../gen/api';
import { queueHref, tasksHref } from '../state/route';
import { toParams } from './filter';

export function jobHref(job: BulkJob): string {
  const { createTime, endTime, spec: { action, filter = {}, dryRun, targetQueue } = {} } = job;
  const params = toParams(filter);
  // A finished erasure keeps only hashes of its filter, which would match nothing.
  if (Object.values(params).some((value) => value?.startsWith('sha256:'))) return queueHref(filter.queue);
  if (dryRun || isRunning(job)) return tasksHref(params);
  // The job has changed the tasks' states, and with them their errors and workers.
  const lasting = { ...params, state: undefined, error: undefined, worker: undefined };
  const existing = { ...lasting, 'created-before': params['created-before'] ?? createTime };
  const created = {
    ...lasting,
    'dead-letter-source': undefined,
    'created-after': createTime,
    'created-before': endTime,
  };
  switch (action) {
    case 'BULK_ACTION_RETRY':
      return tasksHref({ ...existing, state: 'available,running,blocked,retryable,completed' });
    case 'BULK_ACTION_CANCEL':
      return tasksHref({ ...existing, 'dead-letter-source': undefined, state: 'cancelled' });
    case 'BULK_ACTION_RERUN':
      return tasksHref({ ...created, parent: undefined });
    case 'BULK_ACTION_MOVE': {
      const source = filter.deadLetterSource === '*' ? undefined : filter.deadLetterSource;
      return tasksHref({ ...created, queue: targetQueue ?? source });
    }
    case 'BULK_ACTION_DELETE':
      return queueHref(filter.queue);
    default:
      return tasksHref(params);
  }
}
