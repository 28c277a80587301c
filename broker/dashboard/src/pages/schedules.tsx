import { deleteSchedule, pauseOrResumeSchedule, runSchedule } from '../actions/schedule';
import { createSchedule, editSchedule } from '../actions/schedule_editor';
import { call } from '../api/connect';
import { allPages } from '../api/lists';
import { enumWords } from '../api/values';
import type { Schedule } from '../gen/api';
import { Actions, Badge, Card, Empty, Facts, Heading, Note } from '../parts/bits';
import { Content } from '../parts/content';
import { Loading } from '../parts/loading';
import { found, Search } from '../parts/search';
import { Table, type Column } from '../parts/table';
import { Ago, When } from '../parts/time';
import { useLoad } from '../state/load';
import { href, queueHref, taskHref } from '../state/route';
import { may } from '../state/session';
import { count, duration, sentence } from '../text/format';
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

const Badges = ({ schedule: { paused, suspended, error, nextTimes } }: { schedule: Schedule }) => (
  <>
    {paused && <Badge tone="warn">paused</Badge>}
    {suspended && <Badge tone="warn">suspended</Badge>}
    {error && <Badge tone="bad">failing</Badge>}
    {!paused && !suspended && !error && !nextTimes && <Badge tone="plain">ended</Badge>}
  </>
);

const lastTask = ({ lastTaskId, lastTickTime }: Schedule) =>
  lastTaskId && <a href={taskHref(lastTaskId)}>{lastTickTime ? <Ago time={lastTickTime} /> : lastTaskId}</a>;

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
        <small class="clipped">{schedule.error ?? `${typeOf(schedule.task)} in ${schedule.task?.queue ?? ''}`}</small>
      </>
    ),
  },
  { title: 'Repeats', cell: (schedule) => <Times schedule={schedule} /> },
  {
    title: 'Next run',
    order: ({ nextTimes }) => nextTimes?.[0] ?? 'never',
    cell: ({ nextTimes }) => nextTimes && <Ago time={nextTimes[0]} />,
  },
  { title: 'Last task', cell: lastTask },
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
            <div class="columns">
              <div class="stack">
                <Card title="Next runs">
                  {schedule.nextTimes ? (
                    <ol class="ticks">
                      {schedule.nextTimes.map((time) => (
                        <li key={time}>
                          <When time={time} />
                        </li>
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
