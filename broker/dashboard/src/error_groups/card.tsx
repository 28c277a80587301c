// Tasks grouped by their last error, or the members of one such group.
import type { ComponentChildren } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import type { Action } from '../actions/action';
import { selectionAction, type BulkVerb } from '../actions/bulk';
import { seenOf } from '../api/bulk_jobs';
import { findTasks, type TaskCursor } from '../api/lists';
import type { Task, TaskFilter } from '../gen/api';
import { Actions, Card, Count, Empty, Note } from '../parts/bits';
import { Loading, Refresh } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { groupDead, type DeadGroup } from '../rules/dead_groups';
import { useLongList } from '../state/long_list';
import { href, queueHref, route } from '../state/route';
import { useSelection } from '../task_list/selection';
import { TaskTable } from '../task_list/task_table';
import { count, some } from '../text/format';

/** The tasks to group. */
export interface Population {
  kind: 'dead' | 'dead-lettered' | 'retrying';
  title: string;
  filters: TaskFilter[];
  /** According to the queues' statistics. */
  total: number;
  includes?: (task: Task) => boolean;
  verbs: BulkVerb[];
  /** Without this, the card is hidden while there is no group. */
  empty?: ComponentChildren;
}

const tasksAtOnce = 5000;
const variantsShown = 3;

const titleOf = ({ message, errorType, reasons }: DeadGroup) =>
  message || errorType || reasons.join(', ') || 'No error';

function variantsOf({ variants }: DeadGroup): string {
  const shown = variants
    .slice(0, variantsShown)
    .map(({ text, tasks }) => (tasks > 1 ? `${text} (${count(tasks)})` : text));
  return `${some(variants.length, 'variant')}: ${shown.join(', ')}${variants.length > variantsShown ? ', …' : ''}`;
}

/** A task that has run again may have another error by now. */
const seenWithError = (task: Task) => ({ ...seenOf(task), attempt: task.attempt ?? 0 });

const groupActions = ({ verbs }: Population, group: DeadGroup, partial: boolean): Action[] =>
  verbs.map((verb) => {
    const action = selectionAction(verb, group.tasks, seenWithError);
    const variants = group.variants.length > 0 ? `, in ${variantsOf(group)}` : '';
    const others = partial ? ' Tasks that are not loaded yet are left out, even if they have this error.' : '';
    return {
      ...action,
      // Beside "Close", a bare "Cancel" would look like the way out of the dialog.
      verb: verb === 'cancel' ? 'Cancel group' : action.verb,
      text: `This applies only to the ${group.type} tasks listed under "${titleOf(group)}"${variants}.${others} ${action.text}`,
    };
  });

const nextRunOf = ({ tasks }: DeadGroup) => tasks.map(({ runTime = '' }) => runTime).sort()[0];

const timeColumns: Record<Population['kind'], Column<DeadGroup>> = {
  dead: { title: 'Last failure', cell: ({ lastEnd }) => lastEnd && <Ago time={lastEnd} /> },
  'dead-lettered': { title: 'Failed in', cell: ({ source }) => <a href={queueHref(source)}>{source}</a> },
  retrying: { title: 'Next attempt', cell: (group) => <Ago time={nextRunOf(group)} /> },
};

function columns(population: Population, partial: boolean): Column<DeadGroup>[] {
  const { kind } = population;
  const groupHref = ({ key }: DeadGroup) => href('dead', '', { queue: route.value.params.queue, kind, group: key });
  return [
    {
      title: 'Error',
      kind: 'text',
      cell(group) {
        const { message, errorType, reasons, variants } = group;
        return (
          <>
            <a class="clipped" href={groupHref(group)}>
              {titleOf(group)}
            </a>
            {variants.length > 0 && <small class="clipped">{variantsOf(group)}</small>}
            {(message || errorType) && <small>{[message && errorType, ...reasons].filter(Boolean).join(' · ')}</small>}
          </>
        );
      },
    },
    { title: 'Queue', cell: ({ queue }) => <a href={queueHref(queue)}>{queue}</a> },
    { title: 'Type', cell: ({ type }) => type },
    { title: 'Tasks', kind: 'number', cell: (group) => <Count value={group.tasks.length} href={groupHref(group)} /> },
    timeColumns[kind],
    { title: 'Actions', kind: 'buttons', cell: (group) => <Actions of={groupActions(population, group, partial)} /> },
  ];
}

function Members({ of, group, partial }: { of: Population; group: DeadGroup | undefined; partial: boolean }) {
  const selection = useSelection(group?.tasks);
  if (!group) return <Empty title="No tasks in this group" />;
  const actions = groupActions(of, group, partial).map((action) => ({
    ...action,
    verb: action.verb.replace(/( group)?$/, ' group'),
  }));
  return <TaskTable tasks={group.tasks} summary={some(group.tasks.length, 'task')} {...{ selection, actions }} />;
}

export function ErrorGroups({ of, queue, groupKey }: { of: Population; queue: string; groupKey?: string }) {
  const { kind, filters, total, includes = () => true } = of;
  // The rows change by themselves only when the first task appears, not whenever a retry empties the state.
  const appeared = useRef(false);
  appeared.current ||= total > 0;
  const list = useLongList<Task, TaskCursor>(
    (from, signal) => findTasks(from ?? { filters }, tasksAtOnce, signal),
    [queue, kind === 'retrying' ? appeared.current : total > 0],
  );
  const loaded = list.data?.items.length ?? 0;
  const groups = useMemo(() => groupDead(list.data?.items.filter(includes) ?? []), [list.data]);
  const group = groups.find(({ key }) => key === groupKey);
  const awaited = total > 0 && !list.data;
  if (!groupKey && !of.empty && groups.length === 0 && !awaited && !list.more && !list.error) return null;
  // The total of a dead-letter queue includes the tasks of all its sources.
  const exact = kind !== 'dead-lettered';
  const outdated = exact && list.data && !list.more && loaded !== total;
  return (
    <Card
      title={group ? titleOf(group) : of.title}
      tools={<Refresh of={list} note={outdated ? `${count(loaded)} loaded, now ${count(total)}` : undefined} />}
    >
      {list.more && (
        <Note tone="plain">
          Loaded {count(loaded)}
          {exact && ` of ${count(total)}`} {kind} tasks. Actions on a group apply only to loaded tasks.{' '}
          <button type="button" disabled={list.busy} onClick={list.more}>
            Load more
          </button>
        </Note>
      )}
      <Loading of={list}>
        {() =>
          groupKey ? (
            <Members key={groupKey} of={of} group={group} partial={!!list.more} />
          ) : groups.length > 0 ? (
            <Table
              label={`Errors of ${kind} tasks`}
              columns={columns(of, !!list.more)}
              rows={groups}
              id={({ key }) => key}
            />
          ) : (
            of.empty
          )
        }
      </Loading>
    </Card>
  );
}
