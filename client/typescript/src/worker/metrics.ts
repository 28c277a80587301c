// Counts a worker's attempts, and renders its metrics in the Prometheus text format.
import { bounds, bucketOf, noAttempts, type Attempts } from './attempts';
import { Completions } from './completions';
import type { WorkerHealth } from './health';

export const metricsContentType = 'text/plain; version=0.0.4; charset=utf-8';

/** In the order of TaskOutcome's fields, from `firstOutcomeField`. */
const outcomes = ['completed', 'failed', 'snoozed', 'released', 'cancelled', 'lost'] as const;
const firstOutcomeField = 3;

export type CountedOutcome = (typeof outcomes)[number];

/** The outcome that an encoded TaskOutcome with this first byte reports. */
export function outcomeOfTag(tag: number): CountedOutcome {
  return outcomes[(tag >> 3) - firstOutcomeField]!;
}

export class Metrics {
  connections = 0;
  readonly completions: Completions;
  private readonly attempts: Map<string, Attempts>;

  constructor(
    private readonly slots: number,
    types: Iterable<string>,
  ) {
    this.attempts = new Map([...types].sort().map((type) => [type, noAttempts()]));
    this.completions = Completions.create([...this.attempts.keys()]);
  }

  record(type: string, outcome: CountedOutcome, milliseconds: number): void {
    // The session counts it once the broker has responded.
    if (outcome === 'completed') return;
    const attempts = this.attempts.get(type)!;
    attempts.outcomes[outcome]++;
    attempts.buckets[bucketOf(milliseconds)]!++;
    attempts.seconds += milliseconds / 1000;
  }

  text({ state, connected, running, stuck }: WorkerHealth): string {
    const draining = state === 'draining' || state === 'stopped' || state === 'failed';
    const reconnects = Math.max(this.connections - 1, 0);
    const types = [...this.attempts].map(
      ([type, attempts]) => [`type=${JSON.stringify(type)}`, this.completions.plus(type, attempts)] as const,
    );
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
