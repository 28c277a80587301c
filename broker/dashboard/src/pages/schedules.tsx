import { deleteSchedule, pauseOrResumeSchedule, runSchedule } from '../actions/schedule';
import { createSchedule, editSchedule } from '../actions/schedule_editor';
import { call } from '../api/connect';
import { allPages } from '../api/lists';
import { enumWords } from '../api/values';
import type { Schedule } from '../gen/api';
import { Actions, Badge, Card, Empty, Facts, Heading, Note } from '../parts/bits';
import { Content } from '../parts/content';
import { Loading } from '../parts/loading';
import { LastRun, RunMarks, RunTable } from '../parts/schedule_runs';
import { found, Search } from '../parts/search';
import { Table, type Column } from '../parts/table';
import { Ago, useMoment, When } from '../parts/time';
import { useLoad } from '../state/load';
import { zone } from '../state/preferences';
import { href, queueHref, taskHref } from '../state/route';
import { may } from '../state/session';
import { useStore } from '../state/store';
import { stripAnsi } from '../text/ansi';
import { count, duration, sentence, some } from '../text/format';
import { inScheduleZone } from '../text/schedule_zone';
import { typeOf } from '../text/task';

const pollMs = 5000;

const Times = ({ schedule: { times = {} } }: { schedule: Schedule }) =>
  times.cron ? (
    <>
      <code>{times.cron}</code> <span class="muted">{times.timeZone ?? 'UTC'}</span>
    </>
  ) : (
    <>every {duration(times.interval)}</>
  );

const Badges = ({ schedule: { paused, suspended, error, failedRuns, nextTimes } }: { schedule: Schedule }) => (
  <>
    {paused && <Badge tone="warn">paused</Badge>}
    {suspended && <Badge tone="warn">suspended</Badge>}
    {(!!error || !!failedRuns) && <Badge tone="bad">failing</Badge>}
    {!paused && !suspended && !error && !nextTimes && <Badge tone="plain">ended</Badge>}
  </>
);

const lastTask = ({ lastTaskId, lastTickTime }: Schedule) =>
  lastTaskId && <a href={taskHref(lastTaskId)}>{lastTickTime ? <Ago time={lastTickTime} /> : lastTaskId}</a>;

const errorOf = ({ error, lastRunError, runs }: Schedule) => stripAnsi(error ?? lastRunError ?? runs?.[0]?.error ?? '');

const columns: Column<Schedule>[] = [
  {
    title: 'Schedule',
    kind: 'text',
    order: ({ name = '' }) => name,
    cell: (schedule) => (
      <>
        <span class="tagged">
          <a href={href('schedules', schedule.name)}>{schedule.name}</a>
          <Badges schedule={schedule} />
        </span>
        <small class="clipped">
          {errorOf(schedule) || `${typeOf(schedule.task)} in ${schedule.task?.queue ?? ''}`}
        </small>
        {schedule.declaredBy && <small class="clipped">Declared by worker {schedule.declaredBy}</small>}
      </>
    ),
  },
  { title: 'Repeats', cell: (schedule) => <Times schedule={schedule} /> },
  {
    title: 'Next run',
    order: ({ nextTimes }) => nextTimes?.[0] ?? 'never',
    cell: ({ nextTimes }) => nextTimes && <Ago time={nextTimes[0]} />,
  },
  {
    title: 'Last run',
    cell: (schedule) => (schedule.runs?.[0] ? <LastRun run={schedule.runs[0]} /> : lastTask(schedule)),
  },
  { title: 'Earlier runs', cell: ({ runs = [] }) => runs.length > 1 && <RunMarks runs={runs.slice(1)} /> },
  {
    title: 'Actions',
    kind: 'buttons',
    cell: (schedule) => <Actions of={[runSchedule(schedule), pauseOrResumeSchedule(schedule)]} />,
  },
];

export function Schedules() {
  const schedules = useLoad<Schedule[]>(
    {
      load: ({ signal }) =>
        allPages(async (pageToken) => {
          const page = await call('ScheduleService/ListSchedules', { pageSize: 1000, pageToken }, signal);
          return [page.schedules, page.nextPageToken];
        }),
      every: pollMs,
    },
    [],
  );
  const shown = found(schedules.data ?? [], ({ name, task }) => [name, task?.queue, typeOf(task)]);
  return (
    <>
      <Heading title="Schedules">
        <Search label="Search schedules" />
        <Actions main of={[createSchedule()]} />
      </Heading>
      <div class="card">
        <Loading of={schedules}>
          {(all) =>
            all.length === 0 ? (
              <Empty
                title="No schedules"
                line="penstock schedule create nightly reports report.make --cron '30 2 * * *'"
              >
                A schedule enqueues a task on a cron expression or at a fixed interval.
              </Empty>
            ) : shown.length > 0 ? (
              <Table label="Schedules" columns={columns} rows={shown} id={({ name }) => name} />
            ) : (
              <Empty title="No matching schedules" />
            )
          }
        </Loading>
      </div>
    </>
  );
}

function Details({ schedule }: { schedule: Schedule }) {
  const { task = {}, times = {} } = schedule;
  return (
    <Card title="Details">
      <Facts
        rows={[
          ['Repeats', <Times schedule={schedule} />],
          ['Starts', times.startTime && <When time={times.startTime} />],
          ['Ends', times.endTime && <When time={times.endTime} />],
          ['Queue', <a href={queueHref(task.queue)}>{task.queue}</a>],
          [task.workflow ? 'Workflow' : 'Type', typeOf(task)],
          [
            'Steps',
            task.workflow?.steps && (
              <span class="clipped">{task.workflow.steps.map(({ name }) => name).join(', ')}</span>
            ),
          ],
          ['Note', schedule.note],
          ['Catch up', enumWords(schedule.catchUp, 'CATCH_UP')],
          ['Overlap', enumWords(schedule.overlap, 'OVERLAP')],
          ['Last task', lastTask(schedule)],
          ['Tasks enqueued', count(schedule.firedTotal)],
          ['Runs skipped', count(schedule.skippedTotal)],
          ['Runs missed', count(schedule.missedTotal)],
          ['Runs rejected', count(schedule.failedTotal)],
        ]}
      />
    </Card>
  );
}

function NextRun({ time, timeZone }: { time: string; timeZone: string | undefined }) {
  const write = useMoment();
  const own = inScheduleZone(Date.parse(time), timeZone, useStore(zone) === 'utc');
  return (
    <li>
      <div>
        <div class="whole">{write(Date.parse(time))}</div>
        {own && <div class="muted">{own}</div>}
      </div>
      <span class="muted">
        <Ago time={time} />
      </span>
    </li>
  );
}

export function OneSchedule({ name }: { name: string }) {
  const loaded = useLoad<Schedule>(
    {
      load: async ({ signal }) => (await call('ScheduleService/GetSchedule', { name }, signal)).schedule ?? {},
      every: pollMs,
    },
    [name],
  );
  const { data } = loaded;
  return (
    <>
      <Heading
        title={name}
        above={{ href: href('schedules'), text: 'Schedules' }}
        badges={data && <Badges schedule={data} />}
      >
        {data && (
          <Actions of={[runSchedule(data), editSchedule(data), pauseOrResumeSchedule(data), deleteSchedule(data)]} />
        )}
      </Heading>
      <Loading of={loaded}>
        {(schedule) => (
          <>
            {schedule.error && <Note tone="bad">{sentence(schedule.error)}</Note>}
            {!!schedule.failedRuns && (
              <Note tone="bad">
                {some(schedule.failedRuns, 'recent run')} failed since the last success. Last error:{' '}
                {stripAnsi(schedule.lastRunError ?? '')}
              </Note>
            )}
            {schedule.declaredBy && (
              <Note tone="plain">
                Worker {schedule.declaredBy} declares this schedule in its code. Change or remove it there, or pause it
                here.
              </Note>
            )}
            {schedule.runs && (
              <Card title="Recent runs">
                <RunTable runs={schedule.runs} />
              </Card>
            )}
            <div class="columns">
              <div class="stack">
                <Card title="Next runs">
                  {schedule.nextTimes ? (
                    <ol class="ticks">
                      {schedule.nextTimes.map((time) => (
                        <NextRun key={time} time={time} timeZone={schedule.times?.timeZone} />
                      ))}
                    </ol>
                  ) : (
                    <p class="muted">
                      None{schedule.paused && ' until the schedule is resumed'}
                      {schedule.suspended && ', because the workers no longer declare the schedule'}.
                    </p>
                  )}
                </Card>
                {!may('read-payloads', schedule.task?.queue) && (
                  <Card title="Payload">
                    <p class="muted">Viewing the payload requires the read-payloads permission.</p>
                  </Card>
                )}
                {schedule.task?.payload && (
                  <Content
                    title="Payload"
                    base64={schedule.task.payload}
                    contentType={schedule.task.contentType}
                    fileName="payload"
                  />
                )}
              </div>
              <Details schedule={schedule} />
            </div>
          </>
        )}
      </Loading>
    </>
  );
}
