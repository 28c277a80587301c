import { useMemo } from 'preact/hooks';
import type { Action } from '../actions/action';
import { matchingAction, selectionAction } from '../actions/bulk';
import { findTasks, type TaskCursor } from '../api/lists';
import { num } from '../api/values';
import { DeadLetterQueues } from '../dead_letter/cards';
import type { Task, TaskFilter } from '../gen/api';
import { Actions, Card, Count, Empty, Heading, Note } from '../parts/bits';
import { Loading, Refresh } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { groupDead, type DeadGroup } from '../rules/dead_groups';
import { useLongList } from '../state/long_list';
import { go, href, queueHref, route } from '../state/route';
import type { Status } from '../state/status';
import { useSelection } from '../task_list/selection';
import { TaskTable } from '../task_list/task_table';
import { count, some } from '../text/format';

const tasksAtOnce = 5000;
const verbs = ['retry', 'delete'] as const;

const deadIn = (queue: string | undefined): TaskFilter => ({ queue, states: ['TASK_STATE_DEAD'] });
const titleOf = ({ message, errorType, reasons }: DeadGroup) => message || errorType || reasons.join(', ');
const groupHref = ({ key }: DeadGroup) => href('dead', '', { queue: route.value.params.queue, group: key });

const groupActions = (group: DeadGroup, partial: boolean): Action[] =>
  verbs.map((verb) => {
    const action = selectionAction(verb, group.tasks);
    const others = partial ? ' Dead tasks that are not loaded yet are left out, even if they have this error.' : '';
    return {
      ...action,
      text: `This applies only to the ${group.type} tasks listed under "${titleOf(group)}".${others} ${action.text}`,
    };
  });

const columns = (partial: boolean): Column<DeadGroup>[] => [
  {
    title: 'Error',
    kind: 'text',
    cell(group) {
      const { message, errorType, reasons } = group;
      return (
        <>
          <a class="clipped" href={groupHref(group)}>
            {titleOf(group)}
          </a>
          {(message || errorType) && <small>{[message && errorType, ...reasons].filter(Boolean).join(' · ')}</small>}
        </>
      );
    },
  },
  { title: 'Queue', cell: ({ queue }) => <a href={queueHref(queue)}>{queue}</a> },
  { title: 'Type', cell: ({ type }) => type },
  { title: 'Tasks', kind: 'number', cell: (group) => <Count value={group.tasks.length} href={groupHref(group)} /> },
  { title: 'Last failure', cell: ({ lastEnd }) => lastEnd && <Ago time={lastEnd} /> },
  { title: 'Actions', kind: 'buttons', cell: (group) => <Actions of={groupActions(group, partial)} /> },
];

function Members({ group, partial }: { group: DeadGroup | undefined; partial: boolean }) {
  const selection = useSelection(group?.tasks);
  if (!group) return <Empty title="No tasks in this group" />;
  const actions = groupActions(group, partial).map((action) => ({ ...action, verb: `${action.verb} group` }));
  return <TaskTable tasks={group.tasks} summary={some(group.tasks.length, 'task')} {...{ selection, actions }} />;
}

export function Dead({ status }: { status: Status }) {
  const { queue = '', group: groupKey } = route.value.params;
  const withDead = status.queues.filter(({ name, stats }) => stats?.dead ?? name === queue);
  // The smallest come first, so that one flood does not hide the errors of other queues.
  const chosen = withDead
    .filter(({ name }) => !queue || name === queue)
    .sort((a, b) => num(a.stats?.dead) - num(b.stats?.dead));
  const total = chosen.reduce((sum, { stats }) => sum + num(stats?.dead), 0);
  const list = useLongList<Task, TaskCursor>(
    (from, signal) => findTasks(from ?? { filters: chosen.map(({ name }) => deadIn(name)) }, tasksAtOnce, signal),
    [queue, total > 0],
  );
  const loaded = list.data?.items.length ?? 0;
  const groups = useMemo(() => groupDead(list.data?.items ?? []), [list.data]);
  const group = groups.find(({ key }) => key === groupKey);
  const deadLetterQueues = status.queues.filter(
    ({ name, stats, deadLetterSources = [] }) =>
      stats?.deadLettered && ['', name, ...deadLetterSources].includes(queue),
  );
  const outdated = list.data && !list.more && loaded !== total;
  return (
    <>
      {groupKey ? (
        <Heading title="Error group" above={{ href: href('dead', '', { queue }), text: 'Dead tasks' }} />
      ) : (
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
          {total > 0 && <Actions of={verbs.map((verb) => matchingAction(verb, deadIn(queue), chosen))} />}
        </Heading>
      )}
      {!groupKey && deadLetterQueues.length > 0 && <DeadLetterQueues queues={deadLetterQueues} selected={queue} />}
      <Card
        title={group ? titleOf(group) : 'Grouped by error'}
        tools={<Refresh of={list} note={outdated ? `${count(loaded)} loaded, now ${count(total)}` : undefined} />}
      >
        {list.more && (
          <Note tone="plain">
            Loaded {count(loaded)} of {count(total)} dead tasks. Actions on a group apply only to loaded tasks.{' '}
            <button type="button" disabled={list.busy} onClick={list.more}>
              Load more
            </button>
          </Note>
        )}
        <Loading of={list}>
          {() =>
            groupKey ? (
              <Members key={groupKey} group={group} partial={!!list.more} />
            ) : groups.length > 0 ? (
              <Table label="Dead tasks by error" columns={columns(!!list.more)} rows={groups} id={({ key }) => key} />
            ) : (
              <Empty title={deadLetterQueues.length > 0 ? 'No other dead tasks' : 'No dead tasks'}>
                A task is dead if it has exhausted its retries, was rejected or has expired.
              </Empty>
            )
          }
        </Loading>
      </Card>
    </>
  );
}
