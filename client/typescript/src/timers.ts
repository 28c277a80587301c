// The real timers and clock. Test frameworks replace the global ones, which would stall calls or expire them early.
import { performance as clock } from 'node:perf_hooks';
import timers from 'node:timers';

export const { clearImmediate, clearInterval, clearTimeout, setImmediate, setInterval } = timers;

export const performance = { now: clock.now.bind(clock) };

/** Unlike `performance.now`, it also counts the time in which the machine was suspended. */
export const wallTime = Date.now.bind(Date);

const startTimer = timers.setTimeout;
/** About 24.8 days. Node.js treats a longer delay as 1 ms. */
const delayMax = 2 ** 31 - 1;

export function setTimeout(callback: () => void, delay: number): NodeJS.Timeout {
  return startTimer(callback, Math.min(Math.max(delay, 0), delayMax));
}

/** Waits until `promise` settles, for at most `timeout` milliseconds. Returns whether it did. */
export function settlesWithin(promise: Promise<unknown>, timeout: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve(false), timeout);
    const settled = (): void => {
      clearTimeout(timer);
      resolve(true);
    };
    promise.then(settled, settled);
  });
}

// Jest can install its fake before this module loads, and no module exports the original.
// eslint-disable-next-line @typescript-eslint/unbound-method -- it is inspected, not called
const nextTickIsFake = 'clock' in process.nextTick || 'mock' in process.nextTick;

export const nextTick: (callback: () => void) => void = nextTickIsFake ? setImmediate : process.nextTick.bind(process);
