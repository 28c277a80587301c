import { drainWorker } from '../actions/worker';
import { seconds } from '../api/values';
import type { Worker } from '../gen/api';
import { workerTrouble } from '../rules/troubles';
import { queueHref, taskHref } from '../state/route';
import { count, duration } from '../text/format';
import { Actions, Badge, Bar } from './bits';
import { Table, type Column } from './table';
import { Ago } from './time';

const namesShown = 8;
const rest = (names: string[]) => names.length > namesShown && ` and ${count(names.length - namesShown)} more`;

function Name({ worker }: { worker: Worker }) {
  const { name, workerId, host, pid, version, connected, draining, stuckTaskIds = [], labels = {} } = worker;
  const details = [
    workerId,
    worker.pull && 'polling',
    host,
    pid && `pid ${pid}`,
    version,
    ...Object.entries(labels).map((pair) => pair.join('=')),
  ];
  const trouble = workerTrouble(worker);
  return (
    <>
      <span class="tagged">
        <b>{name}</b>
        {!connected && <Badge tone="bad">disconnected</Badge>}
        {draining && <Badge tone="warn">draining</Badge>}
        {stuckTaskIds.length > 0 && <Badge tone="bad">stuck</Badge>}
      </span>
      <small>{details.filter(Boolean).join(' · ')}</small>
      {trouble && (
        <small class="alarm">
          {trouble}.
          {stuckTaskIds.slice(0, namesShown).map((id) => (
            <a key={id} class="id spaced" href={taskHref(id)}>
              {id}
            </a>
          ))}
        </small>
      )}
    </>
  );
}

const columns: Column<Worker>[] = [
  { title: 'Worker', kind: 'text', order: ({ name = '' }) => name, cell: (worker) => <Name worker={worker} /> },
  {
    title: 'Queues and types',
    kind: 'text',
    cell: ({ queues = [], types = [] }) => (
      <>
        <span class="tagged">
          {queues.slice(0, namesShown).map((queue) => (
            <a key={queue} href={queueHref(queue)}>
              {queue}
            </a>
          ))}
          {rest(queues)}
        </span>
        <small>
          {types.slice(0, namesShown).join(', ') || 'any type'}
          {rest(types)}
        </small>
      </>
    ),
  },
  {
    title: 'Slots in use',
    kind: 'number',
    order: ({ started = 0 }) => started,
    cell: ({ started = 0, concurrency = 0 }) => (
      <>
        {count(started)} of {count(concurrency)} <Bar value={started} max={concurrency} label="Slots in use" />
      </>
    ),
  },
  {
    title: 'Longest run',
    kind: 'number',
    order: ({ oldestRun }) => seconds(oldestRun),
    cell: ({ oldestRun }) => seconds(oldestRun) > 0 && duration(oldestRun),
  },
  { title: 'Connected', cell: ({ connectTime }) => <Ago time={connectTime} /> },
  { title: 'Actions', kind: 'buttons', cell: (worker) => <Actions of={[drainWorker(worker)]} /> },
];

export const WorkerTable = ({ workers }: { workers: Worker[] }) => (
  <Table label="Workers" columns={columns} rows={workers} id={(worker) => worker.workerId} />
);
