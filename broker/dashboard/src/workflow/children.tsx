// The children of a fan-out, one page at a time. The filter and the position are in the URL, so Back returns to them.
import { useState } from 'preact/hooks';
import { call } from '../api/connect';
import { isFinal, stateOf } from '../api/values';
import type { ListStepChildrenRequest, ListStepChildrenResponse, Step, StepChild, StepState, Task } from '../gen/api';
import { Badge, Card, Choice, Empty } from '../parts/bits';
import { valuesOf } from '../parts/field';
import { Loading } from '../parts/loading';
import { Table, type Column } from '../parts/table';
import { useLoad } from '../state/load';
import { route, setParams, taskHref, tasksHref } from '../state/route';
import { count } from '../text/format';
import { StepBadge } from './step_details';
import { ValuePreview } from './values';

interface Props {
  task: Task;
  step: Step;
}

const pageSize = 10;

/** The broker scans a bounded range per call, so a page of rare children takes several calls. */
async function readPage(request: ListStepChildrenRequest, signal: AbortSignal): Promise<ListStepChildrenResponse> {
  const children: StepChild[] = [];
  let { offset } = request;
  do {
    const page = await call('WorkflowService/ListStepChildren', { ...request, offset, pageSize: pageSize + 1 }, signal);
    children.push(...(page.children ?? []));
    offset = page.nextOffset;
  } while (offset && children.length <= pageSize);
  return { children: children.slice(0, pageSize), nextOffset: children[pageSize]?.index };
}

const columns: Column<StepChild>[] = [
  {
    title: 'Task',
    cell: ({ taskId }) => (
      <a class="id" href={taskHref(taskId)}>
        {taskId}
      </a>
    ),
  },
  { title: 'Index', kind: 'number', cell: ({ index }) => count(index) },
  {
    title: 'State',
    cell: ({ state }) =>
      state === 'STEP_STATE_RUNNING' ? <Badge tone="busy">unfinished</Badge> : <StepBadge step={{ state }} />,
  },
  {
    title: 'Result',
    kind: 'text',
    cell: ({ value, error }) => (value ?? error) && <ValuePreview {...{ value, error }} />,
  },
];

function ChildPages({ task: { taskId }, step }: Props) {
  const { children: total = 0, completed = 0, failed = 0 } = step;
  const all = { name: 'total', size: total };
  const filters: { name: string; size: number; state?: StepState }[] = [
    all,
    { name: 'failed', size: failed, state: 'STEP_STATE_FAILED' },
    { name: 'unfinished', size: total - completed - failed, state: 'STEP_STATE_RUNNING' },
    { name: 'completed', size: completed, state: 'STEP_STATE_COMPLETED' },
  ];
  const [initialFilter] = useState(failed > 0 ? 'failed' : all.name);
  const { children: filter = initialFilter, from = '0' } = route.value.params;
  const { state } = filters.find(({ name }) => name === filter) ?? {};
  const offset = Number(from) || 0;
  const [visited, setVisited] = useState<number[]>([]);
  const show = (children: string, start: number, earlier: number[] = []) => {
    setVisited(earlier);
    setParams({ step: step.name, children, from: start > 0 ? String(start) : undefined });
  };

  // The page can only change when a count does, so most polls need no request.
  const version = [step.startTime, step.state, filter === 'failed' ? failed : [total, completed, failed]].join();
  const page = useLoad<ListStepChildrenResponse & { version: string }>(
    {
      load: async ({ signal, before, fresh }) =>
        before?.version === version && !fresh
          ? before
          : { ...(await readPage({ taskId, step: step.name, state, offset, includeValues: true }, signal)), version },
      every: 2000,
    },
    [state, offset],
  );
  const next = page.data?.nextOffset;
  const previous = visited.at(-1) ?? (state ? 0 : offset - pageSize);
  return (
    <>
      <div class="card-top">
        <Choice
          label="Child state"
          options={filters.map(({ name, size }) => [name, `${count(size)} ${name}`])}
          value={filter}
          onChoose={(name) => show(name, 0)}
        />
        <form
          class="buttons"
          onSubmit={(event) => {
            event.preventDefault();
            show(all.name, Number(valuesOf(event.currentTarget).index));
          }}
        >
          <input type="number" name="index" aria-label="Index" placeholder="Index" required min={0} max={total - 1} />
          <button>Go</button>
          {/* Disabled buttons would lose the keyboard focus while a page loads. */}
          <button
            type="button"
            aria-disabled={offset === 0}
            onClick={() => show(filter, previous, visited.slice(0, -1))}
          >
            Previous
          </button>
          <button type="button" aria-disabled={!next} onClick={() => next && show(filter, next, [...visited, offset])}>
            Next
          </button>
        </form>
      </div>
      <Loading of={page}>
        {({ children = [] }) =>
          children.length > 0 ? (
            <Table label="Children" columns={columns} rows={children} id={({ index = 0 }) => index} />
          ) : (
            <Empty title="No matching children" />
          )
        }
      </Loading>
    </>
  );
}

export const Children = ({ task, step }: Props) => (
  <Card
    title={`Children of ${step.name ?? ''}`}
    tools={<a href={tasksHref({ parent: task.taskId, type: step.type })}>Open in the task list</a>}
  >
    {isFinal(stateOf(task.state)) ? (
      <p class="muted">
        A {stateOf(task.state)} workflow keeps only the counts. The task list has the children that are still retained.
      </p>
    ) : (
      <ChildPages key={step.name} task={task} step={step} />
    )}
  </Card>
);
