import { stopJob } from '../actions/bulk';
import { isRunning, warningsOf } from '../api/bulk_jobs';
import { call } from '../api/connect';
import { enumWords, num, stateOf } from '../api/values';
import type { BulkJob, Queue } from '../gen/api';
import { Actions, Badge, Bar, Choice, Empty, Heading, type Tone } from '../parts/bits';
import { Loading } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { toParams } from '../rules/filter';
import { jobHref } from '../rules/job_link';
import { useLoad } from '../state/load';
import { route, setParams, tasksHref } from '../state/route';
import type { Status } from '../state/status';
import { count, rate, some } from '../text/format';

const tones: Record<string, Tone> = { running: 'busy', done: 'good', failed: 'bad' };

/** The broker does not know beforehand how many fit. At most those are left that the queue has in the job's states. */
function leftAtMost({ spec = {}, changed }: BulkJob, queues: Queue[]): number | undefined {
  const stats = queues.find(({ name }) => name === spec.filter?.queue)?.stats ?? {};
  const allowed = spec.limit ? num(spec.limit) - num(changed) : undefined;
  if (!spec.filter?.queue) return allowed;
  let left = 0;
  for (const state of spec.filter.states?.map(stateOf) ?? []) {
    if (state === 'completed' || state === 'cancelled') return allowed;
    left += num(stats[state]);
  }
  return spec.action === 'BULK_ACTION_RERUN' ? allowed : Math.min(left, allowed ?? left);
}

function Progress({ job, queues }: { job: BulkJob; queues: Queue[] }) {
  const left = isRunning(job) && !job.spec?.dryRun ? leftAtMost(job, queues) : undefined;
  const done = num(job.changed);
  return (
    <>
      {job.spec?.dryRun ? `${count(job.matched)} matched` : `${count(done - num(job.askedToStop))} changed`}
      {job.askedToStop && `, ${count(job.askedToStop)} asked to stop`}
      {left !== undefined && <Bar value={done} max={done + left} label="Tasks changed" />}
      <small>
        {left !== undefined ? `at most ${count(left)} left` : `${count(job.seen)} scanned`}
        {job.skipped && `, ${count(job.skipped)} skipped`}
        {job.superseded && `, ${count(job.superseded)} superseded`}
        {job.expired && `, ${count(job.expired)} expired`}
        {num(job.notDue) > 0 && `, ${count(job.notDue)} scheduled or snoozed left waiting`}
        {job.withoutInput && `, ${count(job.withoutInput)} without retained input`}
      </small>
      {job.related?.deleted && <small>{some(num(job.related.deleted), 'child or event task')}</small>}
    </>
  );
}

const columns = (queues: Queue[]): Column<BulkJob>[] => [
  {
    title: 'Job',
    kind: 'text',
    cell(job) {
      const { jobId, error, spec: { action, filter = {}, dryRun, limit, targetQueue: to, rate: perSecond } = {} } = job;
      const warning = warningsOf(job).join('; ');
      const { queue, ...others } = toParams(filter);
      const terms = Object.entries({ ...others, to, limit, rate: perSecond && rate(perSecond) }).filter(
        ([, value]) => value,
      );
      return (
        <>
          <a href={jobHref(job)}>
            {dryRun && 'dry run: '}
            {enumWords(action, 'BULK_ACTION')} in {queue ?? 'all queues'}
          </a>
          <small class="clipped">{[jobId, ...terms.map((term) => term.join(' '))].join(' · ')}</small>
          {error && <small class="alarm">{error}</small>}
          {warning && <small class="alarm">{warning}</small>}
        </>
      );
    },
  },
  {
    title: 'State',
    cell({ state }) {
      const word = enumWords(state, 'BULK_JOB_STATE');
      return <Badge tone={tones[word] ?? 'plain'}>{word}</Badge>;
    },
  },
  { title: 'Progress', cell: (job) => <Progress job={job} queues={queues} /> },
  { title: 'Started', cell: ({ createTime }) => <Ago time={createTime} /> },
  { title: 'Finished', cell: ({ endTime }) => endTime && <Ago time={endTime} /> },
  { title: 'Actions', kind: 'buttons', cell: (job) => <Actions of={[stopJob(job)]} /> },
];

export function Bulk({ status }: { status: Status }) {
  const { dry = '' } = route.value.params;
  const jobs = useLoad<BulkJob[]>(
    {
      load: async ({ signal }) => (await call('BulkService/ListBulkJobs', {}, signal)).jobs ?? [],
      every: (jobs) => (jobs.some(isRunning) ? 1000 : 5000),
    },
    [],
  );
  const shown = jobs.data?.filter(({ spec }) => !!dry || !spec?.dryRun) ?? [];
  return (
    <>
      <Heading title="Bulk jobs">
        <Choice
          label="Job filter"
          options={[
            ['', 'Changes'],
            ['yes', 'Include dry runs'],
          ]}
          value={dry}
          onChoose={(dry) => setParams({ dry })}
        />
      </Heading>
      <div class="card">
        <Loading of={jobs}>
          {() =>
            shown.length > 0 ? (
              <Table label="Bulk jobs" columns={columns(status.queues)} rows={shown} id={({ jobId }) => jobId} />
            ) : (
              <Empty title="No bulk jobs in the last 24 hours">
                A bulk job retries, reruns, cancels or deletes many <a href={tasksHref({})}>tasks</a> at once.
              </Empty>
            )
          }
        </Loading>
      </div>
    </>
  );
}
