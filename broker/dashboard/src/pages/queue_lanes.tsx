// Why the tasks of a queue wait. The API has no list of lanes, so the broker is asked about the first task of each
// type and group that it finds. That is work for the core, so it is not polled.
import { useRef } from 'preact/hooks';
import { releaseKey } from '../actions/queue';
import { asCallError, call } from '../api/connect';
import { num, stateOf } from '../api/values';
import type { ExplainTaskResponse, HeldKey, Queue, Task } from '../gen/api';
import { Actions, Badge, Card, Count, StateBadge } from '../parts/bits';
import { Loading, Refresh } from '../parts/loading';
import { Reasons } from '../parts/reasons';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { useLoad } from '../state/load';
import { taskHref, tasksHref } from '../state/route';
import { count, estimate } from '../text/format';
import { lastErrorOf } from '../text/task';

interface Lane {
  task: Task;
  why: ExplainTaskResponse;
}

const tasksRead = 500;
const lanesShown = 8;
const keysRead = 1000;
const keysShown = 10;

async function readLanes(queue: string, signal: AbortSignal): Promise<Lane[]> {
  const firsts = new Map<string, Task>();
  for (const state of ['TASK_STATE_AVAILABLE', 'TASK_STATE_RETRYABLE'] as const) {
    const request = { filter: { queue, states: [state] }, pageSize: tasksRead, includeLastError: true };
    for (const task of (await call('TaskService/ListTasks', request, signal)).tasks ?? []) {
      const lane = JSON.stringify([task.spec?.type, state, task.spec?.group]);
      if (!firsts.has(lane)) firsts.set(lane, task);
    }
  }
  // Each type has its turn before a second group of any.
  const turns = new Map<string, number>();
  const ranked = [...firsts.values()].map((task) => {
    const kind = JSON.stringify([task.spec?.type, task.state]);
    turns.set(kind, (turns.get(kind) ?? 0) + 1);
    return { task, turn: turns.get(kind) ?? 0 };
  });
  const lanes: Lane[] = [];
  for (const { task } of ranked.sort((a, b) => a.turn - b.turn).slice(0, lanesShown)) {
    try {
      const why = await call('TaskService/ExplainTask', { taskId: task.taskId }, signal);
      if (why.reasons) lanes.push({ task, why });
    } catch (error) {
      if (asCallError(error).code !== 'not_found') throw error;
    }
  }
  return lanes;
}

const laneColumns = (queue: string): Column<Lane>[] => [
  {
    title: 'Tasks',
    cell: ({ task: { spec: { type, group } = {}, state } }) => (
      <>
        <a href={tasksHref({ queue, type, group, state: stateOf(state) })}>{type}</a>
        <small>
          {stateOf(state)}
          {group && `, group ${group}`}
        </small>
      </>
    ),
  },
  {
    title: 'Reason',
    kind: 'text',
    cell: ({ task, why }) => (
      <>
        <Reasons reasons={why.reasons ?? []} queue={queue} />
        {task.lastError && <small class="clipped">Last error: {lastErrorOf(task)}</small>}
      </>
    ),
  },
  { title: 'Starts in', cell: ({ why }) => (why.startsIn ? estimate(why.startsIn) : 'unknown') },
  {
    title: 'Example',
    cell: ({ task }) => (
      <a class="id" href={taskHref(task.taskId)}>
        {task.taskId}
      </a>
    ),
  },
];

const keyColumns = (queue: string): Column<HeldKey>[] => [
  {
    title: 'FIFO key',
    kind: 'text',
    cell: ({ key, pause }) => (
      <span class="tagged">
        <b>{key}</b>
        {pause && <Badge tone="warn">{pause.cooled ? 'cooldown' : 'paused'}</Badge>}
      </span>
    ),
  },
  {
    title: 'Held by',
    cell: ({ taskId, state }) => (
      <span class="tagged">
        <a class="id" href={taskHref(taskId)}>
          {taskId}
        </a>
        <StateBadge state={stateOf(state)} />
      </span>
    ),
  },
  { title: 'Next attempt', cell: ({ runTime }) => runTime && <Ago time={runTime} /> },
  {
    title: 'Waiting',
    kind: 'number',
    cell: ({ key, waiting }) => <Count value={waiting} href={tasksHref({ queue, key })} />,
  },
  { title: 'Actions', kind: 'buttons', cell: (key) => <Actions of={[releaseKey(queue, key)]} /> },
];

const isBlocked = ({ state }: HeldKey) => Number(state === 'TASK_STATE_DEAD' || state === 'TASK_STATE_RETRYABLE');

export function Lanes({ queue, workers, waiting }: { queue: Queue; workers: number; waiting: boolean }) {
  const { name = '' } = queue;
  // A queue that empties and fills all the time must not cause a look each time.
  const hasWaited = useRef(false);
  hasWaited.current ||= waiting;
  const codes = queue.findings?.map(({ code }) => code).join();
  const loaded = useLoad<{ lanes: Lane[]; held: HeldKey[] }>(
    {
      async load({ signal }) {
        const { keys = [] } = await call('AdminService/ListKeys', { queue: name, pageSize: keysRead }, signal);
        const held = keys.filter((key) => key.waiting ?? isBlocked(key));
        held.sort((a, b) => isBlocked(b) - isBlocked(a) || num(b.waiting) - num(a.waiting));
        return { lanes: await readLanes(name, signal), held };
      },
    },
    [name, workers, hasWaited.current, codes, queue.pauses?.length],
  );
  const held = loaded.data?.held ?? [];
  return (
    <>
      <Card title="Why tasks are waiting" tools={<Refresh of={loaded} />}>
        <Loading of={loaded}>
          {({ lanes }) =>
            lanes.length > 0 ? (
              <Table
                label="Why tasks are waiting"
                columns={laneColumns(name)}
                rows={lanes}
                id={({ task }) => task.taskId}
              />
            ) : (
              <p class="muted">No due tasks are waiting.</p>
            )
          }
        </Loading>
      </Card>
      {held.length > 0 && (
        <Card title="Held FIFO keys">
          <Table
            label="Held FIFO keys"
            columns={keyColumns(name)}
            rows={held.slice(0, keysShown)}
            id={({ key }) => key}
          />
          {held.length > keysShown && (
            <small>
              At least {count(held.length - keysShown)} more. Run <code>penstock key list</code> to see all keys.
            </small>
          )}
        </Card>
      )}
    </>
  );
}
