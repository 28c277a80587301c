// Promises that may end early: each when its signal says so, all of them when their owner is closed.
import { setMaxListeners } from 'node:events';
import { PenstockError } from '../errors';
import { clearTimeout, setTimeout } from '../timers';

/** Calls `abort` when the signal says so. Thousands of calls may share a signal, which Node would take for a leak. */
export function onAbort(signal: AbortSignal | undefined, abort: () => void): void {
  if (signal === undefined) return;
  setMaxListeners(0, signal);
  signal.addEventListener('abort', abort, { once: true });
}

export class Stops {
  private readonly stops = new Set<(error: Error) => void>();
  private closed: PenstockError | undefined;

  /** `begin` settles the promise in time, and returns what ends its work; that is called in any case. */
  run<Result>(
    signal: AbortSignal | undefined,
    begin: (resolve: (result: Result) => void, reject: (error: Error) => void) => () => void,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      if (this.closed !== undefined) throw this.closed;
      let isOver = false;
      const over = (): void => {
        isOver = true;
        signal?.removeEventListener('abort', abort);
        this.stops.delete(stop);
        end();
      };
      const stop = (error: Error): void => {
        // Ending the work may be an error of its own.
        if (isOver) return;
        over();
        reject(error);
      };
      const abort = (): void => stop(signal!.reason as Error);
      const end = begin((result) => {
        over();
        resolve(result);
      }, stop);
      this.stops.add(stop);
      onAbort(signal, abort);
    });
  }

  sleep(millis: number, signal: AbortSignal | undefined): Promise<void> {
    return this.run(signal, (resolve) => {
      const timer = setTimeout(resolve, millis);
      return () => clearTimeout(timer);
    });
  }

  /** What `work` gives, unless the time is up before. It is not begun for a caller who has gone. */
  within<Result>(work: () => Promise<Result>, millis: number, signal: AbortSignal | undefined): Promise<Result> {
    return this.run(signal, (resolve, reject) => {
      const late = (): void => reject(new PenstockError('DEADLINE_EXCEEDED', 'the broker is not responding'));
      const timer = setTimeout(late, millis);
      work().then(resolve, reject);
      return () => clearTimeout(timer);
    });
  }

  close(error: PenstockError): void {
    this.closed = error;
    for (const stop of this.stops) stop(error);
  }
}
