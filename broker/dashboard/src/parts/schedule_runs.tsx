// The recent runs of a schedule, each with a link to its task.
import { stateOf, type State } from '../api/values';
import type { ScheduleRun } from '../gen/api';
import { taskHref } from '../state/route';
import { stripAnsi } from '../text/ansi';
import { count } from '../text/format';
import { Badge, StateBadge, stateTones } from './bits';
import { Table, type Column } from './table';
import { Ago, useMoment, When } from './time';

const marks: Partial<Record<State, string>> = { completed: '✓', dead: '✕', cancelled: '–', retryable: '!' };

export const LastRun = ({ run }: { run: ScheduleRun }) => (
  <span class="tagged">
    <StateBadge state={stateOf(run.state)} />
    <a class="whole" href={taskHref(run.taskId)}>
      <Ago time={run.tickTime} />
    </a>
  </span>
);

export function RunMarks({ runs }: { runs: ScheduleRun[] }) {
  const write = useMoment();
  return (
    <span class="whole">
      {runs.map(({ taskId, tickTime = '', ...run }) => {
        const state = stateOf(run.state);
        const label = `${write(Date.parse(tickTime))}: ${state}`;
        return (
          <a key={taskId} href={taskHref(taskId)} title={label} aria-label={label}>
            <Badge tone={stateTones[state] ?? 'plain'}>{marks[state] ?? '…'}</Badge>
          </a>
        );
      })}
    </span>
  );
}

const columns: Column<ScheduleRun>[] = [
  { title: 'Task', cell: ({ taskId }) => <a href={taskHref(taskId)}>{taskId}</a> },
  { title: 'Time', cell: ({ tickTime = '' }) => <When time={tickTime} /> },
  { title: 'State', cell: ({ state }) => <StateBadge state={stateOf(state)} /> },
  { title: 'Failed attempts', kind: 'number', cell: ({ failedAttempts }) => count(failedAttempts) },
  { title: 'Last error', kind: 'text', cell: ({ error }) => error && <span class="clipped">{stripAnsi(error)}</span> },
];

export const RunTable = ({ runs }: { runs: ScheduleRun[] }) => (
  <Table label="Recent runs" columns={columns} rows={runs} id={({ taskId }) => taskId} />
);
