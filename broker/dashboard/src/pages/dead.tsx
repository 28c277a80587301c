import { useMemo } from 'preact/hooks';
import { bulkAction } from '../actions/bulk';
import { groupAction } from '../actions/dead_group';
import { findTasks, type TaskCursor } from '../api/lists';
import { num } from '../api/values';
import type { Task, TaskFilter } from '../gen/api';
import { Actions, Card, Count, Empty, Heading, Note } from '../parts/bits';
import { Loading, Refresh } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { groupDead, type DeadGroup } from '../rules/dead_groups';
import { toParams } from '../rules/filter';
import { useLongList } from '../state/long_list';
import { go, href, queueHref, route, taskHref, tasksHref } from '../state/route';
import type { Status } from '../state/status';
import { count } from '../text/format';

const tasksAtOnce = 5000;
const dead: TaskFilter = { states: ['TASK_STATE_DEAD'] };

const columns: Column<DeadGroup>[] = [
  {
    title: 'Error',
    kind: 'text',
    cell: ({ message, errorType, reasons, tasks }) => (
      <>
        <a class="clipped" href={taskHref(tasks[0]?.taskId)}>
          {message || errorType || reasons.join(', ')}
        </a>
        {(message || errorType) && <small>{[message && errorType, ...reasons].filter(Boolean).join(' · ')}</small>}
      </>
    ),
  },
  { title: 'Queue', cell: ({ queue }) => <a href={queueHref(queue)}>{queue}</a> },
  { title: 'Type', cell: ({ type }) => type },
  {
    title: 'Tasks',
    kind: 'number',
    cell: ({ tasks, queue, type, filter = { ...dead, queue, type } }) => (
      <Count value={tasks.length} href={tasksHref(toParams(filter))} />
    ),
  },
  { title: 'Last died', cell: ({ lastEnd }) => lastEnd && <Ago time={lastEnd} /> },
  {
    title: 'Actions',
    kind: 'buttons',
    cell: (group) => <Actions of={[groupAction('retry', group), groupAction('delete', group)]} />,
  },
];

export function Dead({ status }: { status: Status }) {
  const { queue = '' } = route.value.params;
  const withDead = status.queues.filter(({ name, stats }) => stats?.dead ?? name === queue);
  // The smallest come first, so that one flood does not hide the errors of other queues.
  const chosen = withDead
    .filter(({ name }) => !queue || name === queue)
    .sort((a, b) => num(a.stats?.dead) - num(b.stats?.dead));
  const total = chosen.reduce((sum, { stats }) => sum + num(stats?.dead), 0);
  const jobs = status.broker.bulkJobsRunning;
  const list = useLongList<Task, TaskCursor>(
    (from, signal) => findTasks(dead, from ?? { queues: chosen.map(({ name = '' }) => name) }, tasksAtOnce, signal),
    [queue, total > 0, jobs],
  );
  const read = list.data?.items.length ?? 0;
  const groups = useMemo(() => groupDead(list.data?.items ?? []), [list.data]);
  return (
    <>
      <Heading title="Dead tasks">
        <select
          aria-label="Queue"
          value={queue}
          onChange={(event) => go(href('dead', '', { queue: event.currentTarget.value }))}
        >
          <option value="">All queues</option>
          {withDead.map(({ name, stats }) => (
            <option key={name} value={name}>
              {name} ({count(stats?.dead)})
            </option>
          ))}
        </select>
        {total > 0 && (
          <Actions of={[bulkAction('retry', { ...dead, queue }), bulkAction('delete', { ...dead, queue })]} />
        )}
      </Heading>
      <Card title="By error" tools={<Refresh of={list} />}>
        {list.more ? (
          <Note tone="plain">
            These are the groups of {count(read)} of {count(total)} dead tasks. An action takes all that fit.{' '}
            <button type="button" disabled={list.busy} onClick={list.more}>
              Read more
            </button>
          </Note>
        ) : (
          list.data &&
          read !== total && (
            <Note tone="plain">
              By now there are {count(total)}, and the list has {count(read)}.
            </Note>
          )
        )}
        <Loading of={list}>
          {() =>
            groups.length > 0 ? (
              <Table label="Dead tasks by error" columns={columns} rows={groups} id={({ key }) => key} />
            ) : (
              <Empty title="No dead tasks">
                A task that has used up its attempts, was rejected or has expired is kept here.
              </Empty>
            )
          }
        </Loading>
      </Card>
    </>
  );
}
