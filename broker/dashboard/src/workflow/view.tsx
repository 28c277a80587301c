// The part of a task's page that shows its workflow.
import type { GetWorkflowResponse, Task } from '../gen/api';
import { Card, Note } from '../parts/bits';
import { route, setParams } from '../state/route';
import { count } from '../text/format';
import { Children } from './children';
import { Graph } from './graph';
import { UnreadSignals } from './signals';
import { StepDetails } from './step_details';
import { defaultStep, statusOf, statusStyles, stepStatuses } from './steps';
import { Timeline } from './timeline';
import { ValueCard } from './values';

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
  const { taskId = '' } = task;
  const { step: pinned } = route.value.params;
  const step = steps.find(({ name }) => name === pinned) ?? defaultStep(workflow, task);
  return (
    <div class="stack workflow">
      {steps.length > 0 ? (
        <>
          {pinned && pinned !== step?.name && <Note tone="warn">This workflow has no step named "{pinned}".</Note>}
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
            <div class="stack">
              {step ? (
                <StepDetails {...{ task, steps, step }} />
              ) : (
                <Note tone="plain">
                  No step has failed. Retry workflow continues after the completed steps. Select a step to see its
                  details.
                </Note>
              )}
              {step?.value && (
                <ValueCard
                  key={[step.name, step.endTime].join()}
                  title={step.kind === 'STEP_KIND_SIGNAL' ? 'Signal value' : 'Step result'}
                  taskId={taskId}
                  name={step.name ?? ''}
                  value={step.value}
                  select={(response) => response.steps?.[0]?.value}
                />
              )}
            </div>
          </div>
          {step?.kind === 'STEP_KIND_MAP' && !!step.children && <Children task={task} step={step} />}
          <Timeline steps={steps} />
        </>
      ) : (
        <Note tone="plain">No step has started.</Note>
      )}
      {signals.length > 0 && <UnreadSignals {...{ taskId, signals }} />}
    </div>
  );
}
