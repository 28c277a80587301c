// Actions on many tasks: those that the user selected, or those that match a filter when the dialog counts them.
import { dryRun, isRunning, seenOf, sizeOf, startBatch, waitForJob, warningsOf, type Batch } from '../api/bulk_jobs';
import { call } from '../api/connect';
import { isUnfinished, isWaiting, num, stateOf, toTaskState, type State } from '../api/values';
import type { BulkAction, BulkJob, Queue, Task, TaskFilter } from '../gen/api';
import { searchOptions, toParams } from '../rules/filter';
import type { Right } from '../rules/rights';
import { href } from '../state/route';
import { may, mayChange } from '../state/session';
import { status } from '../state/status';
import { command } from '../text/command';
import { deniedNotes, relatedNotes, relatedOutcome } from '../text/deletion';
import { count, some } from '../text/format';
import { ifGiven, parseCount, parseRate } from '../text/parse';
import type { Action, Outcome, Run, Values } from './action';

export type BulkVerb = 'retry' | 'move' | 'rerun' | 'cancel' | 'delete';

/** Dead-lettered tasks are retried by moving them back to their source queues. */
export const bulkVerbs = (deadLettered: boolean): BulkVerb[] => [
  deadLettered ? 'move' : 'retry',
  'rerun',
  'cancel',
  'delete',
];

export const awaitsRedrive = ({ state, deadLetterSource }: Task): boolean =>
  !!deadLetterSource && isWaiting(stateOf(state));

const kinds: Record<
  BulkVerb,
  { action: BulkAction; participle: string; states: State[]; rights: Right[]; text: string }
> = {
  retry: {
    action: 'BULK_ACTION_RETRY',
    participle: 'retried',
    states: ['scheduled', 'blocked', 'retryable', 'dead'],
    rights: ['operate'],
    text: 'The tasks become available immediately. Dead tasks get a new set of attempts, and stopped workflows are replayed.',
  },
  move: {
    action: 'BULK_ACTION_MOVE',
    participle: 'redriven',
    states: ['scheduled', 'available', 'retryable'],
    rights: ['operate', 'read-payloads'],
    text: 'Each task returns to the queue in which it failed, with a new ID and a new set of attempts.',
  },
  rerun: {
    action: 'BULK_ACTION_RERUN',
    participle: 'rerun',
    states: ['completed', 'cancelled', 'dead'],
    rights: ['operate', 'enqueue'],
    text: 'A copy of each task is enqueued.',
  },
  cancel: {
    action: 'BULK_ACTION_CANCEL',
    participle: 'cancelled',
    states: ['scheduled', 'available', 'running', 'blocked', 'retryable'],
    rights: ['operate'],
    text: 'Waiting tasks will not run, and running tasks are asked to stop. Workflows cancel their children.',
  },
  delete: {
    action: 'BULK_ACTION_DELETE',
    participle: 'deleted',
    states: ['scheduled', 'available', 'blocked', 'retryable', 'completed', 'cancelled', 'dead'],
    rights: ['administer'],
    text: 'The tasks are permanently deleted, including their payloads, attempts and logs. The children of deleted workflows are cancelled.',
  },
};

export const deletableStates = kinds.delete.states.map(toTaskState);

/** A deletion that includes completed tasks also deletes children and events. */
const cascades = (verb: BulkVerb, states: State[]) => verb === 'delete' && states.includes('completed');

const cascadeText =
  'The tasks are permanently deleted, including their payloads, results, logs, steps and cache entries. So are their children and events, in any queue.';

// Each queue needs its own dry run, and the broker retains a limited number of finished jobs.
const maxQueuesCounted = 50;

const permitted = (verb: BulkVerb, queue = '') => kinds[verb].rights.every((right) => mayChange(right, queue));

function mayRedrive(queue: string, source: string | undefined): boolean {
  if (source !== '*') return !!source && mayChange('submit', source);
  const { deadLetterSources = [] } = status.value.data?.queues.find(({ name }) => name === queue) ?? {};
  return deadLetterSources.every((name) => mayChange('submit', name));
}

export const bulkCommand = (verb: BulkVerb, batches: Omit<Batch, 'size'>[], values: Values = {}): string =>
  batches
    .map(({ filter, seenTasks }) =>
      command(`bulk ${verb}`, [], {
        ...toParams(filter),
        ...searchOptions(filter),
        workflows: filter.workflows,
        ...values,
        id: seenTasks?.map(({ taskId = '' }) => taskId),
      }),
    )
    .join('\n');

const sumOf = (jobs: BulkJob[], field: 'changed' | 'askedToStop' | 'notDue' | 'withoutInput' | 'skipped') =>
  jobs.reduce((sum, job) => sum + num(job[field]), 0);

/** What the dry runs have left out of their count. */
function exclusionNotes(jobs: BulkJob[]): string[] {
  const notes = [];
  const notDue = sumOf(jobs, 'notDue');
  const withoutInput = sumOf(jobs, 'withoutInput');
  if (notDue > 0) {
    notes.push(
      `${some(notDue, 'scheduled or snoozed task')} will be left waiting. To start such tasks early, select them or filter by their state`,
    );
  }
  if (withoutInput > 0) {
    notes.push(
      `${some(withoutInput, 'task')} cannot be rerun because the input was not retained. To retain it in future, enable Keep input in the queue settings`,
    );
  }
  return notes;
}

function outcomeOf(verb: BulkVerb, jobs: BulkJob[], expected: number): string {
  const changed = sumOf(jobs, 'changed');
  const asked = sumOf(jobs, 'askedToStop');
  const { participle } = kinds[verb];
  return [
    `${some(changed - asked, 'task')} ${participle}.`,
    relatedOutcome(jobs.reduce((sum, { related }) => sum + num(related?.deleted), 0)),
    asked > 0 ? ` ${some(asked, 'running task')} asked to stop, which may still complete.` : '',
    changed < expected
      ? ` Skipped ${some(expected - changed, 'task')} that had changed or could no longer be ${participle}.`
      : '',
  ].join('');
}

async function runBatches(verb: BulkVerb, { batches, values, requestId, report }: Run): Promise<Outcome> {
  const { action } = kinds[verb];
  const rate = ifGiven(values.rate, parseRate);
  const limit = ifGiven(values.limit, parseCount);
  // The broker would read 0 as "no limit".
  if (limit === 0) throw new Error('The limit must be at least 1. Leave it empty to include all tasks');
  const spec = { action, rate: rate && rate.tasks / rate.period, reason: values.reason };
  const expected = Math.min(sizeOf(batches), limit ?? Infinity);
  const ended: BulkJob[] = [];
  for (const [at, batch] of batches.entries()) {
    // The limit also tells the bulk jobs page how many tasks remain.
    const job = await startBatch(
      batch,
      { ...spec, limit: String(Math.min(batch.size, expected)) },
      `${requestId}-${at}`,
    );
    if (rate) continue;
    const progress = (running: BulkJob) =>
      report(`${count(sumOf([...ended, running], 'changed'))} of ${count(expected)} processed`);
    ended.push(await waitForJob(job, progress));
  }
  if (rate) return { text: 'Bulk job started.', link: { href: href('bulk'), text: 'View progress' } };
  return {
    text: outcomeOf(verb, ended, expected),
    // The dialog has shown the scope of the search with its count.
    warning: [...new Set(ended.flatMap(warningsOf))]
      .filter((text) => !text.includes('does not search unique keys'))
      .join('; '),
  };
}

/** The page starts each queue's job when the previous one has ended, so closing it would skip the remaining queues. */
async function runAcrossQueues(verb: BulkVerb, run: Run): Promise<Outcome> {
  const askFirst = (event: Event) => event.preventDefault();
  const report = (progress: string) => run.report(`${progress}. Keep this tab open until all queues are done.`);
  addEventListener('beforeunload', askFirst);
  try {
    report('Working');
    return await runBatches(verb, { ...run, report });
  } finally {
    removeEventListener('beforeunload', askFirst);
  }
}

/** `queue` is absent if the tasks can be in several queues. */
function baseAction(verb: BulkVerb, states: State[], queue: string | undefined): Omit<Action, 'offered'> {
  const redrives = verb === 'move' || (verb === 'retry' && states.join() === 'dead');
  const label = redrives ? 'Redrive' : verb.charAt(0).toUpperCase() + verb.slice(1);
  const pacing = [
    { name: 'limit', label: 'Limit', hint: 'No limit' },
    { name: 'rate', label: 'Rate', hint: 'e.g. 100/s' },
  ];
  return {
    verb: label,
    title: `${label} tasks${queue ? ` in ${queue}` : ''}`,
    text: cascades(verb, states) ? cascadeText : kinds[verb].text,
    danger: verb === 'cancel' || verb === 'delete',
    typed: verb === 'retry' || verb === 'move' ? undefined : (queue ?? verb),
    fields: [
      ...(queue ? pacing : []),
      ...(verb === 'cancel' ? [{ name: 'reason', label: 'Reason', hint: 'Optional' }] : []),
    ],
    needsTasks: true,
    concerns(total, values) {
      const limit = Number(values.limit?.replaceAll(',', ''));
      const part = limit > 0 && limit < total ? `${count(limit)} of ` : '';
      return `${part}${some(total, 'task')} will be ${kinds[verb].participle}.`;
    },
    line: (values, batches) => bulkCommand(verb, batches, values),
    run: (run) => (run.batches.length > 1 ? runAcrossQueues(verb, run) : runBatches(verb, run)),
  };
}

/** Acts on the tasks that match when the dialog opens. A filter without a queue applies to each of `queues`. */
export function matchingAction(
  verb: BulkVerb,
  filter: TaskFilter,
  queues: Queue[] = [],
): Action & Required<Pick<Action, 'count'>> {
  const named = filter.states?.map(stateOf) ?? [];
  const states = kinds[verb].states.filter((state) =>
    named.length > 0 ? named.includes(state) : !cascades(verb, [state]),
  );
  // Naming no state makes the broker leave scheduled and snoozed tasks waiting.
  const requested = verb === 'retry' && named.length === 0 ? [] : states;
  // Only running tasks have a worker.
  const applies = filter.worker ? states.includes('running') : states.length > 0;
  // The dry run of a cascading deletion also reports the running tasks that it leaves.
  const canMatch = ({ stats = {} }: Queue) =>
    (cascades(verb, states) && !!stats.running) ||
    states.some((state) => stats[state === 'completed' || state === 'cancelled' ? (`${state}Total` as const) : state]);
  const candidates = filter.queue ? [filter.queue] : queues.filter(canMatch).map(({ name = '' }) => name);
  const allowed = (queue: string) =>
    permitted(verb, queue) &&
    (!filter.where || may('read-payloads', queue)) &&
    (verb !== 'move' || mayRedrive(queue, filter.deadLetterSource));
  const names = candidates.filter(allowed);
  const base = baseAction(verb, states, filter.queue || undefined);
  const withCompleted =
    verb === 'delete' && named.length === 0 && applies
      ? matchingAction(verb, { ...filter, states: deletableStates }, queues)
      : undefined;
  let notDue = 0;
  return {
    ...base,
    offered: (applies && names.length > 0) || !!withCompleted?.offered,
    variant: withCompleted && { label: 'Include completed tasks', action: withCompleted },
    verb: `${base.verb} all`,
    typed: base.typed ?? (filter.queue ? undefined : base.verb.toLowerCase()),
    text: `${base.text} This applies only to the tasks counted above, even if more match later.`,
    async count(signal, report) {
      if (names.length > maxQueuesCounted) {
        throw new Error(`the filter covers more than ${maxQueuesCounted} queues. Filter by queue, or select tasks`);
      }
      const batches: Batch[] = [];
      const jobs: BulkJob[] = [];
      for (const queue of names) {
        const searchPayloads = filter.searchPayloads && may('read-payloads', queue);
        const narrowed = { ...filter, queue, searchPayloads, states: requested.map(toTaskState) };
        const job = await dryRun(kinds[verb].action, { filter: narrowed }, signal, (more) =>
          report(sizeOf(batches) + more),
        );
        jobs.push(job);
        if (job.matched)
          batches.push({ filter: narrowed, size: num(job.matched), states: job.matchedStates, dryRunJobId: job.jobId });
      }
      notDue = sumOf(jobs, 'notDue');
      const denied = cascades(verb, states) ? candidates.filter((queue) => !allowed(queue)) : [];
      return {
        total: sizeOf(batches),
        batches,
        notes: [...exclusionNotes(jobs), ...relatedNotes(jobs), ...deniedNotes(denied)],
      };
    },
    async run(run) {
      const outcome = await base.run(run);
      const left = notDue > 0 ? ` Left ${some(notDue, 'scheduled or snoozed task')} waiting.` : '';
      return { ...outcome, text: outcome.text + left };
    },
  };
}

/** Acts on exactly these tasks, as far as their states and the user's permissions allow. Skips those that differ from `seen`. */
export function selectionAction(verb: BulkVerb, tasks: Task[], seen = seenOf): Action {
  const eligible = tasks.filter(
    ({ state, stop, cancelRequested, deadLetterSource, spec: { queue = '' } = {} }) =>
      kinds[verb].states.includes(stateOf(state)) &&
      permitted(verb, queue) &&
      (verb !== 'cancel' || !cancelRequested) &&
      (verb !== 'retry' || stateOf(state) !== 'blocked' || !!stop) &&
      (verb !== 'move' || mayRedrive(queue, deadLetterSource)),
  );
  const shown = new Set(eligible.map(({ state }) => stateOf(state)));
  // Unfinished tasks change state by themselves and stay selected. Dead tasks that someone redrives in the meantime do not.
  const states = kinds[verb].states.filter((state) =>
    isUnfinished(state) ? [...shown].some(isUnfinished) : shown.has(state),
  );
  const batches = [...Map.groupBy(eligible, ({ spec }) => spec?.queue)].map(([queue, members]) => ({
    filter: { queue, states: states.map(toTaskState) },
    size: members.length,
    seenTasks: members.map((task) => seen(task)),
  }));
  const base = baseAction(verb, states, batches.length === 1 ? batches[0]?.filter.queue : undefined);
  const excluded = tasks.length - sizeOf(batches);
  const exclusion = ` ${some(excluded, 'other selected task')} cannot be ${kinds[verb].participle} because of task state or your permissions.`;
  return {
    ...base,
    offered: batches.length > 0,
    text: base.text + (excluded > 0 ? exclusion : ''),
    async count(signal, report) {
      const counted: Batch[] = [];
      const jobs: BulkJob[] = [];
      for (const batch of batches) {
        const job = await dryRun(kinds[verb].action, batch, signal, (more) => report(sizeOf(counted) + more));
        jobs.push(job);
        if (job.matched) counted.push({ ...batch, size: num(job.matched), states: job.matchedStates });
      }
      const changed = sumOf(jobs, 'skipped') - sumOf(jobs, 'withoutInput');
      const stale = `Skipping ${some(changed, 'task')} that changed after the list was loaded. Refresh the list to review them`;
      const notes = [...(changed > 0 ? [stale] : []), ...exclusionNotes(jobs), ...relatedNotes(jobs)];
      return { total: sizeOf(counted), batches: counted, notes };
    },
  };
}

export const stopJob = (job: BulkJob): Action => ({
  offered: isRunning(job) && mayChange('operate', job.spec?.filter?.queue),
  verb: 'Stop',
  title: `Stop bulk job ${job.jobId ?? ''}`,
  text: 'Changes that the job has already made are not undone.',
  count: async (signal) => num((await call('BulkService/GetBulkJob', { jobId: job.jobId }, signal)).job?.changed),
  concerns: (changed) => `The job has changed ${some(changed, 'task')} so far.`,
  line: () => command('bulk stop', [job.jobId]),
  async run() {
    await call('BulkService/StopBulkJob', { jobId: job.jobId });
    return { text: 'Bulk job stopped.' };
  },
});
