// How the steps of a workflow are labeled and connected.
import { enumWords } from '../api/values';
import type { GetWorkflowResponse, Step, StepKind } from '../gen/api';
import type { Tone } from '../parts/bits';
import { count } from '../text/format';

/** In the order in which they deserve attention. */
export const stepStatuses = ['failed', 'running', 'waiting', 'cancelled', 'pending', 'completed', 'skipped'] as const;
export type StepStatus = (typeof stepStatuses)[number];

/** The symbol tells the statuses apart without color. */
export const statusStyles: Record<StepStatus, { tone: Tone; symbol: string }> = {
  failed: { tone: 'bad', symbol: '✕' },
  running: { tone: 'busy', symbol: '●' },
  waiting: { tone: 'busy', symbol: '◔' },
  cancelled: { tone: 'plain', symbol: '⊘' },
  pending: { tone: 'plain', symbol: '○' },
  completed: { tone: 'good', symbol: '✓' },
  skipped: { tone: 'plain', symbol: '–' },
};

const kindLabels: Record<StepKind, string> = {
  STEP_KIND_UNSPECIFIED: '',
  STEP_KIND_RUN: 'handler code',
  STEP_KIND_SLEEP: 'sleep',
  STEP_KIND_SIGNAL: 'signal',
  STEP_KIND_CALL: 'task',
  STEP_KIND_MAP: 'fan-out',
  STEP_KIND_CALLBACK: 'callback',
};

export const describeKind = ({ kind = 'STEP_KIND_UNSPECIFIED', type }: Step): string =>
  type ? `${kindLabels[kind]}: ${type}` : kindLabels[kind];

export function statusOf({ state = 'STEP_STATE_PENDING', kind }: Step): StepStatus {
  const passive = kind === 'STEP_KIND_SLEEP' || kind === 'STEP_KIND_SIGNAL' || kind === 'STEP_KIND_CALLBACK';
  return state === 'STEP_STATE_RUNNING' && passive ? 'waiting' : (enumWords(state, 'STEP_STATE') as StepStatus);
}

export const isStartedFanOut = (step: Step): boolean =>
  step.kind === 'STEP_KIND_MAP' && !['pending', 'skipped'].includes(statusOf(step));

export const isGrowing = ({ state, sealed }: Step): boolean => state === 'STEP_STATE_RUNNING' && !sealed;

export const describeProgress = (step: Step): string =>
  `${count(step.completed)} of ${count(step.children)}${isGrowing(step) ? '+' : ''} completed` +
  (step.failed ? `, ${count(step.failed)} failed` : '');

/** The step to show until the user selects one. A failure that the workflow tolerates does not take precedence. */
export function defaultStep({ steps = [], graph }: GetWorkflowResponse, dead: boolean): Step | undefined {
  const failures = steps.filter((step) => step.state === 'STEP_STATE_FAILED' && !step.allowFailure);
  // A handler that is not dead has caught its failures.
  const failure = graph ? failures[0] : dead ? failures.at(-1) : undefined;
  return failure ?? steps.find(({ state }) => state === 'STEP_STATE_RUNNING') ?? steps[0];
}

/** A handler declares no dependencies, so each step follows those that had just ended when it started. */
function inferOrder(steps: Step[]): number[][] {
  const timeOf = (time: string | undefined) => (time ? Date.parse(time) : Infinity);
  const ends = steps.map(({ endTime }) => timeOf(endTime));
  const open = new Set<number>();
  let previous: number[] = [];
  return steps.map(({ startTime }, index) => {
    const start = timeOf(startTime);
    const ended = [...open].filter((other) => (ends[other] ?? Infinity) <= start);
    for (const other of ended) open.delete(other);
    open.add(index);
    if (ended.length > 0) previous = ended;
    return previous;
  });
}

/** For each step, the indexes of the steps that precede it. */
export function dependenciesOf({ steps = [], graph }: GetWorkflowResponse): number[][] {
  if (!graph) return inferOrder(steps);
  const indexes = new Map(steps.map(({ name }, index) => [name, index]));
  return steps.map(({ dependsOn = [] }) => dependsOn.flatMap((name) => indexes.get(name) ?? []));
}
