// Counts a worker's attempts, and renders its metrics in the Prometheus text format.
import type { AttemptOutcome } from '../task_types';
import type { WorkerHealth } from './health';

export const metricsContentType = 'text/plain; version=0.0.4; charset=utf-8';

/** In the order of TaskOutcome's fields, from `firstOutcomeField`. */
const outcomes = ['completed', 'failed', 'snoozed', 'released', 'cancelled', 'lost'] as const;
const firstOutcomeField = 3;
const bounds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800, Infinity];

/** The outcome that an encoded TaskOutcome with this first byte reports. */
export function outcomeOfTag(tag: number): AttemptOutcome {
  return outcomes[(tag >> 3) - firstOutcomeField]!;
}

class Attempts {
  readonly outcomes = { completed: 0, failed: 0, snoozed: 0, released: 0, cancelled: 0, lost: 0 };
  /** Not cumulative. */
  readonly buckets = bounds.map(() => 0);
  seconds = 0;
}

export class Metrics {
  connections = 0;
  private readonly attempts: Map<string, Attempts>;

  constructor(
    private readonly slots: number,
    types: Iterable<string>,
  ) {
    this.attempts = new Map([...types].sort().map((type) => [type, new Attempts()]));
  }

  record(type: string, outcome: AttemptOutcome, milliseconds: number): void {
    const attempts = this.attempts.get(type)!;
    const seconds = milliseconds / 1000;
    let bucket = 0;
    while (seconds > bounds[bucket]!) bucket++;
    attempts.outcomes[outcome]++;
    attempts.buckets[bucket]!++;
    attempts.seconds += seconds;
  }

  text({ state, connected, running, stuck }: WorkerHealth): string {
    const draining = state === 'draining' || state === 'stopped' || state === 'failed';
    const reconnects = Math.max(this.connections - 1, 0);
    const types = [...this.attempts].map(([type, attempts]) => [`type=${JSON.stringify(type)}`, attempts] as const);
    return [
      scalar('slots', 'gauge', 'Tasks that the worker can run at once.', this.slots),
      scalar('busy_slots', 'gauge', 'Slots in use by running handlers.', running),
      scalar('stuck_handlers', 'gauge', 'Handlers still running after their run timeout.', stuck),
      scalar('connected', 'gauge', '1 while the worker is connected to a broker.', Number(connected)),
      scalar('draining', 'gauge', '1 once the worker has stopped taking tasks.', Number(draining)),
      scalar('reconnects_total', 'counter', 'Connections to a broker after the first one.', reconnects),
      header('attempts_total', 'counter', 'Attempts ended, by task type and outcome.'),
      ...types.flatMap(([label, attempts]) => counters(label, attempts)),
      header('handler_seconds', 'histogram', 'Time from the start of a handler to the outcome of its attempt.'),
      ...types.flatMap(([label, attempts]) => histogram(label, attempts)),
    ].join('');
  }
}

function header(name: string, kind: string, help: string): string {
  return `# HELP penstock_worker_${name} ${help}\n# TYPE penstock_worker_${name} ${kind}\n`;
}

function sample(series: string, value: number): string {
  return `penstock_worker_${series} ${value}\n`;
}

function scalar(name: string, kind: string, help: string, value: number): string {
  return header(name, kind, help) + sample(name, value);
}

function counters(label: string, attempts: Attempts): string[] {
  return outcomes.map((outcome) => sample(`attempts_total{${label},outcome="${outcome}"}`, attempts.outcomes[outcome]));
}

function histogram(label: string, { buckets, seconds }: Attempts): string[] {
  let count = 0;
  const lines = bounds.map((bound, i) => {
    count += buckets[i]!;
    return sample(`handler_seconds_bucket{${label},le="${bound === Infinity ? '+Inf' : bound}"}`, count);
  });
  lines.push(sample(`handler_seconds_sum{${label}}`, seconds), sample(`handler_seconds_count{${label}}`, count));
  return count === 0 ? [] : lines;
}
