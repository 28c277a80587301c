import { useMemo } from 'preact/hooks';
import { bulkAction, bulkVerbs } from '../actions/bulk';
import { allQueues, findTasks, type TaskCursor } from '../api/lists';
import { enumWords, states, stateOf } from '../api/values';
import type { Task, TaskFilter } from '../gen/api';
import { Actions, Card, Copyable, Empty, Heading, Note, StateBadge } from '../parts/bits';
import { Input } from '../parts/field';
import { FilterForm } from '../parts/filter_form';
import { Loading, Refresh } from '../parts/loading';
import { rowsAtOnce, Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { filterNames, statesOf, toFilter } from '../rules/filter';
import { brokerNow } from '../state/clock';
import { useLongList } from '../state/long_list';
import { queueHref, route, taskHref, tasksHref, type Params } from '../state/route';
import { mayChange, maySomewhere, session } from '../state/session';
import type { Status } from '../state/status';
import { command } from '../text/command';
import { sentence } from '../text/format';

function FilterBar({ params, status }: { params: Params; status: Status }) {
  const field = (name: string, label: string, hint?: string) => ({ name, label, hint, initial: params[name] });
  const types = [...new Set(status.workers.flatMap((worker) => worker.types ?? []))].sort();
  const rare = ['tag', 'key', 'group', 'created-after', 'created-before', 'where'];
  return (
    <FilterForm>
      <div class="fields">
        <Input field={field('queue', 'Queue', 'all')} offers={status.queues.map(({ name = '' }) => name)} />
        <Input field={field('type', 'Type', 'all')} offers={types} />
        <Input field={field('error', 'Error has', 'timeout')} />
      </div>
      <details open={rare.some((name) => params[name])}>
        <summary>More filters</summary>
        <div class="fields">
          <Input field={field('tag', 'Tag')} />
          <Input field={field('key', 'FIFO key')} />
          <Input field={field('group', 'Group')} />
          <Input field={field('created-after', 'Created after', '2h')} />
          <Input field={field('created-before', 'Created before', '2026-11-22 15:04Z')} />
          {maySomewhere('read-payloads') && <Input wide field={field('where', 'Where', 'payload.customer == 42')} />}
        </div>
      </details>
      <div class="filter-end">
        <div class="chips" role="group" aria-label="States">
          {states.map((state) => (
            <label key={state}>
              <input
                type="checkbox"
                name="state"
                value={state}
                defaultChecked={statesOf(params).includes(state)}
                onChange={(event) => event.currentTarget.form?.requestSubmit()}
              />
              {state}
            </label>
          ))}
        </div>
        <div class="buttons">
          {Object.values(params).some(Boolean) && <a href={tasksHref({})}>Clear</a>}
          <button class="main">Find</button>
        </div>
      </div>
    </FilterForm>
  );
}

function detailOf({ lastError, deadReason, worker, cancelReason, progress }: Task): string | undefined {
  if (worker) return `on ${worker}${progress ? `, ${Math.round(progress.percent ?? 0)}%` : ''}`;
  return cancelReason ?? lastError?.message ?? lastError?.type ?? enumWords(deadReason, 'DEAD_REASON');
}

const columns: Column<Task>[] = [
  {
    title: 'Task',
    cell: ({ taskId }) => (
      <a class="id" href={taskHref(taskId)}>
        {taskId}
      </a>
    ),
  },
  { title: 'State', cell: ({ state }) => <StateBadge state={stateOf(state)} /> },
  { title: 'Queue', cell: ({ spec }) => <a href={queueHref(spec?.queue)}>{spec?.queue}</a> },
  {
    title: 'Type',
    kind: 'text',
    cell: (task) => (
      <>
        {task.spec?.type}
        {detailOf(task) && <small class="clipped">{detailOf(task)}</small>}
      </>
    ),
  },
  {
    title: 'Attempts',
    kind: 'number',
    cell: ({ attempt, maxAttempts }) => attempt && `${attempt}${maxAttempts ? ` of ${maxAttempts}` : ''}`,
  },
  { title: 'Created', cell: ({ createTime }) => <Ago time={createTime} /> },
  {
    title: 'Due or ended',
    cell: ({ endTime, runTime }) =>
      (endTime ?? runTime) && (
        <>
          <span class="muted">{endTime ? 'ended' : 'due'}</span> <Ago time={endTime ?? runTime} />
        </>
      ),
  },
];

function Found({ filter, line }: { filter: TaskFilter; line: string }) {
  const list = useLongList<Task, TaskCursor>(
    async (from, signal) => {
      const queues =
        from?.queues ?? (filter.queue ? [filter.queue] : (await allQueues(signal)).map(({ name = '' }) => name));
      return findTasks(filter, { ...from, queues }, rowsAtOnce, signal);
    },
    [filter],
  );
  const any = !!list.data?.items.length;
  const couldAct = maySomewhere('operate') && !session.value.data?.readOnly;
  return (
    <Card title="Tasks that fit" tools={<Refresh of={list} />}>
      {any && filter.queue && mayChange('operate', filter.queue) && (
        <div class="buttons bar">
          <Actions of={bulkVerbs.map((verb) => bulkAction(verb, filter))} />
        </div>
      )}
      {any && !filter.queue && couldAct && <small class="bar">Name a queue to act on all tasks that fit.</small>}
      <Loading of={list}>
        {({ items }) =>
          any ? (
            <Table
              label="Tasks"
              {...{ columns, more: list.more, busy: list.busy }}
              rows={items}
              id={(task) => `${task.taskId ?? ''}${task.state ?? ''}`}
            />
          ) : list.more ? (
            <Empty title="No task fits so far">
              <button type="button" disabled={list.busy} onClick={list.more}>
                Search on
              </button>
            </Empty>
          ) : (
            <Empty title="No task fits" />
          )
        }
      </Loading>
      <Copyable text={line} />
    </Card>
  );
}

export function Tasks({ status }: { status: Status }) {
  const params = Object.fromEntries(filterNames.map((name) => [name, route.value.params[name]]));
  const address = tasksHref(params);
  const filter = useMemo(() => {
    try {
      return toFilter(params, brokerNow());
    } catch (error) {
      return error as Error;
    }
  }, [address]);
  return (
    <>
      <Heading title="Tasks" />
      <FilterBar params={params} status={status} />
      {filter instanceof Error ? (
        <Note tone="bad">{sentence(filter.message)}</Note>
      ) : (
        <Found key={address} filter={filter} line={command('task list', [], params)} />
      )}
    </>
  );
}
