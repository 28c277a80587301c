import { call, CallError } from '../api/connect';
import { num, stateOf, toTaskState, type State } from '../api/values';
import type { BulkAction, BulkJob, BulkJobSpec, TaskFilter } from '../gen/api';
import { toParams } from '../rules/filter';
import type { Right } from '../rules/rights';
import { href } from '../state/route';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { count, some } from '../text/format';
import { ifGiven, parseCount, parseRate } from '../text/parse';
import type { Action } from './action';

export const bulkVerbs = ['retry', 'rerun', 'cancel', 'delete'] as const;
export type BulkVerb = (typeof bulkVerbs)[number];

const kinds: Record<BulkVerb, { action: BulkAction; states: State[]; rights: Right[]; text: string }> = {
  retry: {
    action: 'BULK_ACTION_RETRY',
    states: ['scheduled', 'retryable', 'dead'],
    rights: ['operate'],
    text: 'They are available at once; dead ones with their attempts counted from 0.',
  },
  rerun: {
    action: 'BULK_ACTION_RERUN',
    states: ['completed', 'cancelled', 'dead'],
    rights: ['operate', 'enqueue'],
    text: 'For each, a new task with the same input is enqueued. Those whose input was not kept are skipped.',
  },
  cancel: {
    action: 'BULK_ACTION_CANCEL',
    states: ['scheduled', 'available', 'running', 'retryable'],
    rights: ['operate'],
    text: 'Waiting ones will never run, and the handlers of running ones are asked to stop.',
  },
  delete: {
    action: 'BULK_ACTION_DELETE',
    states: ['scheduled', 'available', 'retryable', 'cancelled', 'dead'],
    rights: ['administer'],
    text: 'They are deleted for good, with their payloads, attempts and logs.',
  },
};

export const isRunning = (job: BulkJob) => job.state === 'BULK_JOB_STATE_RUNNING';

/** Counts by a dry run, which is stopped if the reader leaves first. */
async function countFitting(spec: BulkJobSpec, signal: AbortSignal, report: (soFar: number) => void) {
  let { job = {} } = await call('BulkService/StartBulkJob', { spec: { ...spec, dryRun: true } });
  const { jobId } = job;
  for (let wait = 20; isRunning(job); wait = Math.min(2 * wait, 500)) {
    await new Promise((resolve) => setTimeout(resolve, wait));
    if (signal.aborted) {
      ({ job = {} } = await call('BulkService/StopBulkJob', { jobId }));
    } else {
      ({ job = {} } = await call('BulkService/GetBulkJob', { jobId }));
      report(num(job.matched));
    }
  }
  if (job.state !== 'BULK_JOB_STATE_DONE') throw new CallError('aborted', job.error ?? 'the count was stopped');
  return num(job.matched);
}

/** Acts on the tasks of `given` whose states allow it. */
export function bulkAction(verb: BulkVerb, given: TaskFilter): Action {
  const kind = kinds[verb];
  const { queue = '' } = given;
  const named = given.states?.map(stateOf) ?? [];
  const states = kind.states.filter((state) => named.length === 0 || named.includes(state));
  const filter = { ...given, states: states.map(toTaskState) };
  const redrive = verb === 'retry' && states.join() === 'dead';
  const label = redrive ? 'Redrive' : verb.charAt(0).toUpperCase() + verb.slice(1);
  const stateWords = new Intl.ListFormat('en-GB', { type: 'disjunction' }).format(states);
  return {
    offered: queue !== '' && states.length > 0 && kind.rights.every((right) => mayChange(right, queue)),
    verb: `${label} all`,
    title: `${label} tasks of ${queue}`,
    text: redrive ? 'They are available again, with their attempts counted from 0.' : kind.text,
    danger: verb === 'cancel' || verb === 'delete',
    typed: verb === 'retry' ? undefined : queue,
    fields: [
      { name: 'limit', label: 'At most', hint: 'all; try 1 first' },
      { name: 'rate', label: 'Rate', hint: 'at once; or 100/s' },
      ...(verb === 'cancel' ? [{ name: 'reason', label: 'Reason', hint: 'kept with the tasks' }] : []),
    ],
    count: (signal, report) => countFitting({ action: kind.action, filter }, signal, report),
    concerns(fitting, { limit }) {
      const most = Number(limit?.replaceAll(',', ''));
      return `This concerns ${most > 0 && most < fitting ? `${count(most)} of ` : ''}${some(fitting, `${stateWords} task`)}.`;
    },
    line: (values) => command(`bulk ${verb}`, [], { ...toParams(filter), ...values }),
    async run({ values, requestId }) {
      const rate = ifGiven(values.rate, parseRate);
      const limit = ifGiven(values.limit, parseCount);
      // To the broker a limit of 0 means all, which is the opposite of what "at most 0" says.
      if (limit === 0) throw new Error('"At most" begins at 1; leave it empty for all');
      const spec = {
        action: kind.action,
        filter,
        rate: rate && rate.tasks / rate.period,
        limit: limit?.toString(),
        reason: values.reason,
      };
      await call('BulkService/StartBulkJob', { spec, requestId });
      return { text: 'The broker has begun the job.', link: { href: href('bulk'), text: 'See its progress' } };
    },
  };
}

export const stopJob = (job: BulkJob): Action => ({
  offered: isRunning(job) && mayChange('operate', job.spec?.filter?.queue),
  verb: 'Stop',
  title: `Stop the job ${job.jobId ?? ''}`,
  text: 'It ends where it is. What it did stays done.',
  count: async (signal) => num((await call('BulkService/GetBulkJob', { jobId: job.jobId }, signal)).job?.changed),
  concerns: (changed) => `It has changed ${some(changed, 'task')} so far.`,
  line: () => command('bulk stop', [job.jobId]),
  async run() {
    await call('BulkService/StopBulkJob', { jobId: job.jobId });
    return { text: 'Stopped the job.' };
  },
});
