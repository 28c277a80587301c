// The part of a task's page that shows its workflow.
import type { GetWorkflowResponse, GetWorkflowResponseUnreadSignal, Task } from '../gen/api';
import { Card, Note } from '../parts/bits';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { route, setParams } from '../state/route';
import { count } from '../text/format';
import { Children } from './children';
import { Graph } from './graph';
import { StepDetails } from './step_details';
import { defaultStep, statusOf, statusStyles, stepStatuses } from './steps';
import { Timeline } from './timeline';

const signalColumns: Column<GetWorkflowResponseUnreadSignal>[] = [
  { title: 'Signal', kind: 'text', cell: ({ name }) => name },
  { title: 'Sender', cell: ({ sender }) => sender },
  { title: 'Sent', cell: ({ sendTime }) => <Ago time={sendTime} /> },
];

const Legend = ({ workflow: { steps = [] } }: { workflow: GetWorkflowResponse }) => (
  <span class="tagged">
    {stepStatuses.map((status) => {
      const { length } = steps.filter((step) => statusOf(step) === status);
      return (
        length > 0 && (
          <span key={status} class={`badge ${statusStyles[status].tone}`}>
            <span aria-hidden="true">{statusStyles[status].symbol}</span> {count(length)} {status}
          </span>
        )
      );
    })}
  </span>
);

export function WorkflowView({ task, workflow }: { task: Task; workflow: GetWorkflowResponse }) {
  const { steps = [], unreadSignals: signals = [] } = workflow;
  const { step: pinned } = route.value.params;
  const step = steps.find(({ name }) => name === pinned) ?? defaultStep(workflow, task.state === 'TASK_STATE_DEAD');
  return (
    <div class="stack workflow">
      {step ? (
        <>
          {pinned && pinned !== step.name && <Note tone="warn">This workflow has no step named "{pinned}".</Note>}
          <div class="columns uneven">
            <Card title="Graph" tools={<Legend workflow={workflow} />}>
              <Graph
                {...{ workflow, pinned }}
                selected={step}
                onSelect={({ name }) => setParams({ step: name, children: undefined, from: undefined })}
              />
              {!workflow.graph && (
                <small>Steps appear as the handler stores them. Arrows show the order in time.</small>
              )}
            </Card>
            <StepDetails {...{ task, steps, step }} />
          </div>
          {step.kind === 'STEP_KIND_MAP' && !!step.children && <Children task={task} step={step} />}
          <Timeline steps={steps} />
        </>
      ) : (
        <Note tone="plain">No step has started.</Note>
      )}
      {signals.length > 0 && (
        <Card title="Unread signals">
          <Table
            label="Unread signals"
            columns={signalColumns}
            rows={signals}
            id={(signal) => signals.indexOf(signal)}
          />
        </Card>
      )}
    </div>
  );
}
