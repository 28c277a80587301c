// Finds the outcome that a handler or step asked for, also behind `cause` and in an AggregateError.
import { PenstockError } from '../errors';
import { isError, isInstance, orElse } from './error_report';
import { RejectError, Release, RetryError, Snooze } from './outcomes';

const kinds = [Release, Snooze, RetryError, RejectError];
const depthMax = 50;

/** The outermost decision wins. An AggregateError has one if all of its errors ask for the same kind. */
export function decisionIn(thrown: unknown, depth = 0): unknown {
  if (kinds.some((kind) => isInstance<Error>(thrown, kind))) return thrown;
  // The cause of a PenstockError may belong to another task.
  if (depth === depthMax || !isError(thrown) || isInstance(thrown, PenstockError)) return undefined;
  const decisions: unknown[] = [];
  for (const inner of orElse(() => wrappedBy(thrown), [])) {
    const decision = decisionIn(inner, depth + 1);
    if (decision === undefined) return undefined;
    decisions.push(decision);
  }
  return kinds.some((kind) => decisions.every((each) => isInstance<Error>(each, kind))) ? decisions[0] : undefined;
}

function wrappedBy(error: Error): unknown[] {
  return error instanceof AggregateError ? Array.from<unknown>(error.errors) : [error.cause];
}
