// Finds the bodies that a handler has aborted just before it starts a step. The worker cannot see the handler's
// AbortController, only that such a body fails within the same turn of the event loop.
import { setImmediate } from '../../timers';
import { nameOf } from '../../worker/error_report';
import type { Operation } from '../operation';
import { destinationOf } from '../promises/graph';

export class Aborts {
  /** The steps that start in one turn share this. */
  private current: Promise<string[]> | undefined;

  constructor(private readonly isAbandoned: (operation: Operation) => boolean) {}

  /** Returns the names of the aborted steps once their failures are stored, or nothing if no body is running. */
  collect(open: Set<Operation>): Promise<string[]> | undefined {
    if (this.current === undefined && open.size > 1) {
      const running = [...open].filter(
        ({ kind, phase, applying }) => kind === 'run' && phase === 'working' && applying !== undefined,
      );
      if (running.length > 0) this.current = this.awaitFailures(running);
    }
    return this.current;
  }

  private async awaitFailures(running: Operation[]): Promise<string[]> {
    const failedBefore = new Set(running.filter(({ failure }) => failure));
    await new Promise<void>((resolve) => setImmediate(resolve));
    this.current = undefined;
    const aborted = running.filter((operation) => {
      const { failure, node } = operation;
      if (failure === undefined || !this.isAbandoned(operation)) return false;
      if (failedBefore.has(operation)) return isAbortError(failure.error) && destinationOf(node) === 'lost';
      return isAbortError(failure.error) || destinationOf(node) === 'lost';
    });
    // A request that fails ends the run.
    await Promise.allSettled(aborted.map(({ applying }) => applying!));
    return aborted.filter(({ step }) => step?.state === 'failed').map(({ name }) => name);
  }
}

function isAbortError(error: unknown): boolean {
  return /Abort|Cancel/.test(nameOf(error));
}
