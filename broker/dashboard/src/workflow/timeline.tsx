// All steps on a shared time axis. The table is also the text alternative of the graph.
import type { Step } from '../gen/api';
import { Card, Choice, Empty } from '../parts/bits';
import { found, Search } from '../parts/search';
import { Table, type Column } from '../parts/table';
import { useNow } from '../state/clock';
import { route, setParams } from '../state/route';
import { count, span } from '../text/format';
import { StepBadge, StepLink } from './step_details';
import { describeKind, describeProgress, isStartedFanOut, statusOf, statusStyles, stepStatuses } from './steps';
import { ValuePreview } from './values';

const pageSize = 20;

function columnsFor(steps: Step[], now: number): Column<Step>[] {
  const startOf = ({ startTime }: Step) => (startTime ? Date.parse(startTime) : Infinity);
  const endOf = ({ endTime }: Step) => (endTime ? Date.parse(endTime) : now);
  const lengthOf = (step: Step) => Math.max(0, endOf(step) - startOf(step));
  const started = steps.filter(({ startTime }) => startTime);
  const origin = Math.min(...started.map(startOf));
  const total = Math.max(1, ...started.map((step) => startOf(step) + lengthOf(step) - origin));
  const share = (milliseconds: number) => `${(100 * milliseconds) / total}%`;
  return [
    {
      title: 'Step',
      cell: (step) => (
        <>
          <StepLink name={step.name} />
          <small class="clipped">{isStartedFanOut(step) ? describeProgress(step) : describeKind(step)}</small>
        </>
      ),
    },
    { title: 'State', cell: (step) => <StepBadge step={step} /> },
    {
      title: 'Result',
      cell({ value, error: ownError, lastFailure }) {
        const error = lastFailure?.error ?? ownError;
        return (value ?? error) && <ValuePreview {...{ value, error }} />;
      },
    },
    { title: 'Start', kind: 'number', cell: (step) => step.startTime && `+${span((startOf(step) - origin) / 1000)}` },
    {
      title: 'Duration',
      kind: 'number',
      order: lengthOf,
      cell: (step) => step.startTime && span(lengthOf(step) / 1000),
    },
    {
      title: 'Time',
      kind: 'text',
      header: () => (
        <span class="time-axis">
          {started.length > 0 ? [0, 0.5, 1].map((part) => <span>{span((part * total) / 1000)}</span>) : 'Time'}
        </span>
      ),
      cell: (step) =>
        step.startTime && (
          <span class="time-bar">
            <span
              class={statusStyles[statusOf(step)].tone}
              style={{ marginLeft: share(startOf(step) - origin), width: share(lengthOf(step)) }}
            />
          </span>
        ),
    },
  ];
}

export function Timeline({ steps }: { steps: Step[] }) {
  const now = useNow();
  const { status: filter = '', find = '' } = route.value.params;
  const matching = found(steps, ({ name, type }) => [name, type]);
  const withStatus = (status: string) => matching.filter((step) => !status || statusOf(step) === status);
  const options = ['', ...stepStatuses]
    .filter((status) => !status || status === filter || withStatus(status).length > 0)
    .map((status): [string, string] => [status, `${count(withStatus(status).length)} ${status || 'total'}`]);
  const rows = withStatus(filter);
  const tools = (
    <>
      <Choice label="Step state" options={options} value={filter} onChoose={(status) => setParams({ status })} />
      <Search label="Search steps" />
    </>
  );
  return (
    <div class="timeline">
      <Card title="Timeline" tools={tools}>
        {rows.length > 0 ? (
          <Table
            key={`${filter} ${find}`}
            label="Steps"
            columns={columnsFor(steps, now)}
            id={({ name }) => name}
            {...{ rows, pageSize }}
          />
        ) : (
          <Empty title="No matching steps" />
        )}
      </Card>
    </div>
  );
}
