// The counters and the histogram of one task type.

export const bounds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800, Infinity];

export interface Attempts {
  outcomes: Record<'completed' | 'failed' | 'snoozed' | 'released' | 'cancelled' | 'lost', number>;
  /** Not cumulative. */
  buckets: number[];
  seconds: number;
}

export function noAttempts(): Attempts {
  const outcomes = { completed: 0, failed: 0, snoozed: 0, released: 0, cancelled: 0, lost: 0 };
  return { outcomes, buckets: bounds.map(() => 0), seconds: 0 };
}

export function bucketOf(milliseconds: number): number {
  let bucket = 0;
  while (milliseconds / 1000 > bounds[bucket]!) bucket++;
  return bucket;
}
