import { useState } from 'preact/hooks';
import { retryFromStep, signalStep } from '../actions/workflow';
import type { Step, StepFailure, StepKind, Task } from '../gen/api';
import { Failure } from '../pages/task_attempts';
import { Actions, Badge, Card, Facts } from '../parts/bits';
import { When } from '../parts/time';
import { href, route, taskHref } from '../state/route';
import { count } from '../text/format';
import { FanOutBar } from './progress';
import { casesOf, describeKind, describeProgress, isGrowing, isStartedFanOut, statusOf, statusStyles } from './steps';

const detailsId = 'step-details';
const linksShown = 8;
const wakeLabels: Partial<Record<StepKind, string>> = {
  STEP_KIND_SLEEP: 'Sleeps until',
  STEP_KIND_RUN: 'Next attempt',
};

export const StepBadge = ({ step }: { step: Step }) => (
  <Badge tone={statusStyles[statusOf(step)].tone}>{statusOf(step)}</Badge>
);

/** Selects a step of this page, and moves the focus to its details. */
export function StepLink({ name: step }: { name: string | undefined }) {
  const { page, name, params } = route.value;
  return (
    <a
      class="clipped"
      href={href(page, name, { ...params, step, children: undefined, from: undefined })}
      onClick={() => document.getElementById(detailsId)?.focus()}
    >
      {step}
    </a>
  );
}

function StepLinks({ names }: { names: string[] }) {
  const [all, setAll] = useState(false);
  return (
    <span class="tagged">
      {names.slice(0, all ? undefined : linksShown).map((name) => (
        <StepLink key={name} name={name} />
      ))}
      {names.length > linksShown && (
        <button type="button" aria-expanded={all} onClick={() => setAll(!all)}>
          {all ? 'Show fewer' : `Show all ${count(names.length)}`}
        </button>
      )}
    </span>
  );
}

export const FailedAttempt = ({ failure: { taskId, error } }: { failure: StepFailure }) => (
  <>
    <small>
      Last failed attempt
      {taskId && (
        <>
          , of task{' '}
          <a class="id" href={taskHref(taskId)}>
            {taskId}
          </a>
        </>
      )}
    </small>
    {error && <Failure error={error} />}
  </>
);

export function StepDetails({ task, steps, step }: { task: Task; steps: Step[]; step: Step }) {
  const { name = '', kind = 'STEP_KIND_UNSPECIFIED', taskId, dependsOn = [], lastFailure } = step;
  const when = (time: string | undefined) => time && <When time={time} />;
  const links = (names: string[]) => names.length > 0 && <StepLinks key={name} names={names} />;
  const dependents = steps.filter((other) => other.dependsOn?.includes(name)).map((other) => other.name ?? '');
  return (
    <div id={detailsId} tabIndex={-1}>
      <Card title={`Step ${name}`} tools={<Actions of={[signalStep(task, step), retryFromStep(task, step)]} />}>
        {isStartedFanOut(step) && (
          <p>
            {describeProgress(step)}
            <FanOutBar step={step} />
            {isGrowing(step) && <small>Not all children have been enqueued yet.</small>}
          </p>
        )}
        {step.error && <Failure error={step.error} />}
        {lastFailure?.error && !(kind === 'STEP_KIND_RUN' && step.error) && <FailedAttempt failure={lastFailure} />}
        <Facts
          rows={[
            ['State', <StepBadge step={step} />],
            ['Kind', describeKind(step)],
            [
              kind === 'STEP_KIND_MAP' ? 'First failure' : 'Child task',
              taskId && (
                <a class="id" href={taskHref(taskId)}>
                  {taskId}
                </a>
              ),
            ],
            ['Runs', step.when === 'WHEN_ALWAYS' ? 'always' : step.when === 'WHEN_FAILURE' && 'only after a failure'],
            ['On failure', step.allowFailure && 'the workflow continues'],
            ['Runs if', kind === 'STEP_KIND_DEFER' && 'the workflow fails, times out or is cancelled'],
            ['Cases', links(casesOf(step, steps).map((each) => each.name ?? ''))],
            ['Winner', step.winner && <StepLink name={`${name}/${step.winner}`} />],
            ['Failed attempts', !!step.attempts && count(step.attempts)],
            ['Failure', step.handled && 'final, because the handler continued'],
            ['Started', when(step.startTime)],
            [wakeLabels[kind] ?? 'Times out', !step.endTime && when(step.wakeTime)],
            [step.timedOut ? 'Timed out' : 'Ended', when(step.endTime)],
            ['Signal sent by', step.sender],
            ['Depends on', links(dependsOn)],
            ['Required by', links(dependents)],
          ]}
        />
      </Card>
    </div>
  );
}
