// When a call is made again.
import { performance } from '../timers';

export interface Bounds {
  /** Bound of the first pause, in milliseconds. */
  min: number;
  /** Bound of the longest. */
  max: number;
}

/** Milliseconds on a clock that nobody sets. */
export const elapsed = (): number => performance.now();

/** A pause drawn from 0 to a bound that doubles with every failure, for many clients must not come back at once. */
export function backoff(bounds: Bounds, failures: number, draw = Math.random()): number {
  return Math.min(bounds.max, bounds.min * 2 ** Math.min(Math.max(failures - 1, 0), 20)) * draw;
}

const perCall = 0.1;
const perMilli = 0.001;
const savedMost = 10;

/**
 * How often a client may repeat what a busy broker refused: once for ten new calls, and once a second beside that.
 * Otherwise the repetitions of many clients would keep an overloaded broker overloaded. One that the broker takes costs
 * nothing.
 */
export class RetryBudget {
  private tokens = savedMost;
  private last = Infinity;

  onCall(): void {
    this.add(perCall);
  }

  onTaken(): void {
    this.add(1);
  }

  /** Whether a repetition may be made now; it is paid for then. */
  take(now: number): boolean {
    if (now > this.last) this.add((now - this.last) * perMilli);
    this.last = now;
    if (this.tokens < 1) return false;
    this.tokens -= 1;
    return true;
  }

  /** After a `take` in vain: so long until the next may succeed. */
  untilNext(): number {
    return Math.max(0, 1 - this.tokens) / perMilli;
  }

  private add(tokens: number): void {
    this.tokens = Math.min(this.tokens + tokens, savedMost);
  }
}
