import { useLayoutEffect, useReducer, useRef, useState } from 'preact/hooks';
import { openAction, type Action } from '../actions/action';
import { bulkVerbs, matchingAction } from '../actions/bulk';
import { findTasks, type TaskCursor } from '../api/lists';
import { states } from '../api/values';
import type { Task, TaskFilter } from '../gen/api';
import { Card, Copyable, Empty, Heading } from '../parts/bits';
import { Loading, Refresh } from '../parts/loading';
import { rowsAtOnce } from '../parts/table';
import { filterNames, searchOptions, statesOf, toFilter } from '../rules/filter';
import { ExactMatch } from '../search/exact_match';
import { useLongList } from '../state/long_list';
import { usesUtc } from '../state/preferences';
import { route, setParams, tasksHref, type Params } from '../state/route';
import type { Status } from '../state/status';
import { useCounts, type Counts } from '../task_list/counts';
import { FilterBar } from '../task_list/filter_bar';
import { useSelection } from '../task_list/selection';
import { TaskTable } from '../task_list/task_table';
import { command } from '../text/command';
import { some } from '../text/format';
import { withZone } from '../text/zone';

const searchesCompleted = ({ text, states = [] }: TaskFilter) =>
  !!text && (states.length === 0 || states.includes('TASK_STATE_COMPLETED'));

interface Props {
  params: Params;
  status: Status;
  counts: Counts;
  live: boolean;
  /** The filter's fields differ from the list. */
  edited: boolean;
}

// The filter that found each page, by the page's first task. An age such as "10s" is a fixed time in it.
const filterOfPage = new WeakMap<Task, TaskFilter>();

async function readPage(from: TaskCursor, signal: AbortSignal) {
  const page = await findTasks(from, rowsAtOnce, signal);
  if (page.items[0] && from.filters[0]) filterOfPage.set(page.items[0], from.filters[0]);
  return page;
}

function actionsOnAll([first]: Task[], params: Params, { queues }: Status): Action[] {
  const filter = first && filterOfPage.get(first);
  const verbs = bulkVerbs(!!params['dead-letter-source'] && params.state !== 'dead');
  return filter ? verbs.map((verb) => matchingAction(verb, filter, queues)) : [];
}

const nounOf = ({ workflows }: Params) => (workflows ? 'workflow' : 'task');

function totalOf(params: Params, counts: Counts): string {
  const counted = (params.state ? statesOf(params) : states).map(counts.of);
  if (counted.includes(undefined)) return counts.error ? 'Count unavailable' : 'Counting…';
  const total = counted.reduce((sum, one) => sum + (one?.value ?? 0), 0);
  return (counted.some((one) => one?.partial) ? 'At least ' : '') + some(total, nounOf(params));
}

const listCommand = (params: Params) =>
  command('task list', [], {
    newest: true,
    ...params,
    workflows: !!params.workflows,
    ...searchOptions(toFilter({ queue: params.queue, search: params.search })),
    'created-after': withZone(params['created-after'], usesUtc()),
    'created-before': withZone(params['created-before'], usesUtc()),
  });

function Results({ params, status, counts, live, edited }: Props) {
  const touch = useRef(false);
  const area = useRef<HTMLDivElement>(null);
  const [, redraw] = useReducer<number, unknown>((renders) => renders + 1, 0);
  // This reads the DOM, so that it is also accurate for a response that arrives just after the pointer.
  const pauseReason = (): string | undefined => {
    const has = (selector: string) => area.current?.querySelector(selector);
    if (has('.toolbar.active')) return 'tasks selected';
    if (openAction.value) return 'dialog open';
    // On a touch screen, :hover sticks to the element that was tapped last.
    if (touch.current ? has('table:active') : has('.task-table:hover')) return 'pointer on list';
    return has('table :focus-visible') ? 'row focused' : undefined;
  };
  const list = useLongList<Task, TaskCursor>(
    (from, signal) => readPage(from ?? { filters: [toFilter(params)] }, signal),
    [],
    live ? { paused: () => !!pauseReason() } : undefined,
  );
  const selection = useSelection(list.data?.items);
  useLayoutEffect(() => redraw(undefined), [selection.tasks.length]);
  const paused = list.extended ? 'older tasks loaded' : pauseReason();
  return (
    <Card
      title={`Matching ${nounOf(params)}s`}
      tools={
        <>
          <Refresh of={list} note={live ? (paused ? `Paused: ${paused}` : 'Updating live') : undefined} />
          <button
            type="button"
            class="live"
            aria-pressed={live}
            onClick={() => setParams({ live: live ? undefined : 'yes' })}
          >
            Live
          </button>
        </>
      }
    >
      <div
        ref={area}
        onPointerOver={({ pointerType }) => (touch.current = pointerType === 'touch')}
        onPointerEnter={redraw}
        onPointerLeave={redraw}
      >
        <Loading of={list}>
          {({ items, next }) =>
            items.length > 0 ? (
              <TaskTable
                tasks={items}
                selection={selection}
                summary={
                  edited
                    ? 'The filter has changed. Press Search to apply it.'
                    : `${next ? totalOf(params, counts) : some(items.length, nounOf(params))}, newest first`
                }
                actions={edited ? [] : actionsOnAll(items, params, status)}
                more={list.more}
                busy={list.busy}
              />
            ) : next ? (
              <Empty title={`No matching ${nounOf(params)}s so far`}>
                <button type="button" disabled={list.busy} onClick={list.more}>
                  Continue searching
                </button>
              </Empty>
            ) : (
              <Empty title={`No matching ${nounOf(params)}s`}>
                {params.workflows &&
                  'A workflow is a graph of steps, or a task whose handler has stored a durable step. '}
                {searchesCompleted(toFilter(params)) &&
                  'Payloads of completed tasks are searched only if the queue keeps input.'}
              </Empty>
            )
          }
        </Loading>
      </div>
      <Copyable text={listCommand(params)} />
    </Card>
  );
}

export function Tasks({ status, workflows }: { status: Status; workflows?: boolean }) {
  const params = Object.fromEntries(filterNames.map((name) => [name, route.value.params[name]]));
  if (workflows) params.workflows = 'yes';
  const live = route.value.params.live === 'yes';
  const counts = useCounts(params, status, live);
  const [edited, setEdited] = useState(false);
  return (
    <>
      <Heading title={workflows ? 'Workflows' : 'Tasks'} />
      <FilterBar {...{ params, status, counts }} onEdited={setEdited} />
      {params.search && <ExactMatch text={params.search} queue={params.queue} />}
      <Results key={tasksHref(params)} {...{ params, status, counts, live, edited }} />
    </>
  );
}
