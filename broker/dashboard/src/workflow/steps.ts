// How the steps of a workflow are labeled and connected.
import { enumWords } from '../api/values';
import type { GetWorkflowResponse, Step, StepKind, Task } from '../gen/api';
import type { Tone } from '../parts/bits';
import { count } from '../text/format';

/** In the order in which they deserve attention. */
export const stepStatuses = [
  'failed',
  'retrying',
  'running',
  'waiting',
  'cancelled',
  'pending',
  'completed',
  'skipped',
] as const;
export type StepStatus = (typeof stepStatuses)[number];

/** The symbol tells the statuses apart without color. */
export const statusStyles: Record<StepStatus, { tone: Tone; symbol: string }> = {
  failed: { tone: 'bad', symbol: '✕' },
  retrying: { tone: 'warn', symbol: '↻' },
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
  STEP_KIND_SELECT: 'select',
  STEP_KIND_DEFER: 'deferred task',
};

const passiveKinds: StepKind[] = ['STEP_KIND_SLEEP', 'STEP_KIND_SIGNAL', 'STEP_KIND_CALLBACK', 'STEP_KIND_SELECT'];

const awaitsRetry = ({ kind, state, wakeTime }: Step): boolean =>
  kind === 'STEP_KIND_RUN' && state === 'STEP_STATE_RUNNING' && wakeTime !== undefined;

export function describeKind(step: Step): string {
  const { kind = 'STEP_KIND_UNSPECIFIED', type, winner, attempts = 0 } = step;
  const detail = awaitsRetry(step) ? `attempt ${count(attempts + 1)}` : winner ? `${winner} won` : type;
  return detail ? `${kindLabels[kind]}: ${detail}` : kindLabels[kind];
}

/** The cases of a select are the steps named SELECT/CASE that directly follow it. */
export function casesOf(select: Step, steps: Step[]): Step[] {
  if (select.kind !== 'STEP_KIND_SELECT') return [];
  const later = steps.slice(steps.indexOf(select) + 1);
  const end = later.findIndex(({ name }) => !name?.startsWith(`${select.name ?? ''}/`));
  return end < 0 ? later : later.slice(0, end);
}

export function statusOf(step: Step): StepStatus {
  const { state = 'STEP_STATE_PENDING', kind = 'STEP_KIND_UNSPECIFIED' } = step;
  if (step.retrying) return 'retrying';
  const passive = passiveKinds.includes(kind) || awaitsRetry(step);
  return state === 'STEP_STATE_RUNNING' && passive ? 'waiting' : (enumWords(state, 'STEP_STATE') as StepStatus);
}

export const isStartedFanOut = (step: Step): boolean =>
  step.kind === 'STEP_KIND_MAP' && !['pending', 'skipped'].includes(statusOf(step));

export const isGrowing = ({ state, sealed }: Step): boolean => state === 'STEP_STATE_RUNNING' && !sealed;

export const describeProgress = (step: Step): string =>
  `${count(step.completed)} of ${count(step.children)}${isGrowing(step) ? '+' : ''} completed` +
  (step.failed ? `, ${count(step.failed)} failed` : '') +
  (step.retrying ? `, ${count(step.retrying)} retrying` : '');

/** The step to show until the user selects one. A failure that the workflow tolerates does not take precedence. */
export function defaultStep({ steps = [], graph }: GetWorkflowResponse, task: Task): Step | undefined {
  const failures = steps.filter((step) => step.state === 'STEP_STATE_FAILED' && !step.allowFailure);
  const dead = task.state === 'TASK_STATE_DEAD';
  // A handler that is not dead has caught its failures.
  const failure = graph
    ? failures[0]
    : dead
      ? (failures.findLast(({ handled }) => !handled) ?? failures.at(-1))
      : undefined;
  const named = (name: string | undefined) => steps.find((step) => step.name === name);
  const inState = (state: Step['state']) => steps.find((step) => step.state === state);
  if (dead || task.stop) {
    // The details offer a retry from the step, so a completed one is shown only if the user selects it.
    const blamed = named(task.failingStep?.step ?? task.stop?.step);
    const unfinished = blamed?.state === 'STEP_STATE_COMPLETED' ? undefined : blamed;
    return unfinished ?? failure ?? inState('STEP_STATE_CANCELLED') ?? inState('STEP_STATE_RUNNING');
  }
  return failure ?? named(task.failingStep?.step) ?? inState('STEP_STATE_RUNNING') ?? steps[0];
}

/** A handler declares no dependencies, so each step follows those that had just ended when it started. */
function inferOrder(steps: Step[]): number[][] {
  const timeOf = (time: string | undefined) => (time ? Date.parse(time) : Infinity);
  const ends = steps.map(({ endTime }) => timeOf(endTime));
  const open = new Set<number>();
  let previous: number[] = [];
  return steps.map(({ startTime, kind }, index) => {
    // A deferred task starts at the end of the workflow, if at all.
    if (kind === 'STEP_KIND_DEFER') return index > 0 ? [index - 1] : [];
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
