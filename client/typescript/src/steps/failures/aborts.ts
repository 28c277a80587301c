// Finds the bodies that a handler has aborted just before it starts a step. The worker cannot see the handler's
// AbortController, only that such a body fails within the same turn of the event loop.
import { setImmediate } from '../../timers';
import { nameOf } from '../../worker/error_report';
import type { Operation } from '../operation';
import { destinationOf } from '../promises/graph';

/** Returns the names of the aborted steps once their failures are stored. */
export async function abortedSteps(open: Set<Operation>, isAbandoned: (each: Operation) => boolean): Promise<string[]> {
  const running = [...open].filter(({ kind, phase, applying }) => kind === 'run' && phase === 'working' && !!applying);
  if (running.length === 0) return [];
  const failedBefore = new Set(running.filter(({ failure }) => failure));
  await new Promise<void>((resolve) => setImmediate(resolve));
  const aborted = running.filter((operation) => {
    if (operation.failure === undefined || !isAbandoned(operation)) return false;
    const isAbortError = /Abort|Cancel/.test(nameOf(operation.failure.error));
    const hasLost = destinationOf(operation.node) === 'lost';
    return failedBefore.has(operation) ? isAbortError && hasLost : isAbortError || hasLost;
  });
  // A request that fails ends the run.
  await Promise.allSettled(aborted.map(({ applying }) => applying!));
  return aborted.filter(({ step }) => step?.state === 'failed').map(({ name }) => name);
}
