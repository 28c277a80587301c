import { drainWorker } from '../actions/worker';
import { seconds } from '../api/values';
import { toneOf } from '../findings/finding';
import type { Worker } from '../gen/api';
import { queueHref, taskHref, tasksHref } from '../state/route';
import { status } from '../state/status';
import { count, duration, sentence } from '../text/format';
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
  const findings = status.value.data?.findings.filter(
    ({ kind, subject }) => kind === 'KIND_WORKER' && subject === name,
  );
  return (
    <>
      <span class="tagged">
        <b>{name}</b>
        {!connected && <Badge tone="warn">disconnected</Badge>}
        {draining && <Badge tone="warn">draining</Badge>}
      </span>
      <small>{details.filter(Boolean).join(' · ')}</small>
      {findings?.map((finding, at) => (
        <small key={at}>
          <Badge tone={toneOf(finding)}>{finding.code}</Badge> {sentence(finding.cause ?? '')}
        </small>
      ))}
      {stuckTaskIds.length > 0 && (
        <small>
          Stuck tasks:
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
    cell: ({ queues = [], types = [], withheld }) => (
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
          {withheld ? 'also serves other queues' : types.slice(0, namesShown).join(', ') || 'any type'}
          {rest(types)}
        </small>
      </>
    ),
  },
  {
    title: 'Slots in use',
    kind: 'number',
    order: ({ started = 0 }) => started,
    cell: ({ name, running = 0, started = 0, concurrency = 0 }) => {
      const slots = `${count(started)} of ${count(concurrency)}`;
      return (
        <>
          {running > 0 ? (
            <a href={tasksHref({ worker: name })} title="View running tasks">
              {slots}
            </a>
          ) : (
            slots
          )}{' '}
          <Bar value={started} max={concurrency} label="Slots in use" />
        </>
      );
    },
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
