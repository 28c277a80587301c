// Decides whether what a durable handler returned or threw is the outcome of its run.
import { PenstockError } from '../errors';
import { decisionIn, isInstance, reportError } from '../worker/error_report';
import { RetryError } from '../worker/outcomes';
import { mismatch, WorkflowStopped } from './errors';
import type { FailureLedger } from './failures/ledger';
import { hasEnded, type Operation } from './operation';
import { destinationOf } from './promises/graph';
import { isPostponement } from './run_options';

export type Ending = [returned: boolean, value: unknown];

/** The handler has ended before a step that an earlier run had called by this point. */
export function mismatchAtEnd(uncalled: string, [returned, value]: Ending): Error | undefined {
  if (returned) return mismatch(uncalled, 'it is stored, but the replay returned without calling it');
  const decision = decisionIn(value);
  if (isPostponement(decision) || (decision instanceof RetryError && decision.delay !== undefined)) return undefined;
  const { type, message } = reportError(value, 512);
  return mismatch(uncalled, `it is stored, but the replay threw first (${type}: ${message})`, { cause: value });
}

/** A programming error in a replay suggests that the code does not fit the stored results. */
export function mismatchOfBug(last: string | undefined, cause: unknown): Error | undefined {
  const isBug = [TypeError, ReferenceError].some((type) => isInstance(cause, type) && cause.constructor === type);
  return last && isBug ? mismatch(last, `the replay threw after it (${String(cause)})`, { cause }) : undefined;
}

/** `open` has the steps that were not delivered. */
export function checkEnding([returned, value]: Ending, failures: FailureLedger, open: Set<Operation>): Ending {
  const missed = returned ? failures.all.find(({ node }) => !node.subscribed) : undefined;
  if (returned && missed === undefined) {
    const dropped = [...open].find(isDroppedChild);
    if (dropped === undefined) return [true, value];
    const problem = `the handler returned before step ${dropped.name} had ended; await it, race it with step.select or Promise.race, or use task.enqueue`;
    return [false, new PenstockError('FAILED_PRECONDITION', problem)];
  }
  const thrown = missed ? missed.failure!.error : value;
  const wait = failures.undecodableIn(thrown);
  if (wait === undefined) return [false, thrown];
  const problem = `its signal cannot be decoded: ${reportError(wait.failure!.error, 512).message}; catch the error, or discard the signal with \`penstock workflow retry ID --from ${wait.name}\``;
  return [false, new WorkflowStopped('mismatch', wait.name, problem, { cause: thrown })];
}

/** Whether completing the task would cancel children, or skip the code that follows them. */
function isDroppedChild({ kind, node, step }: Operation): boolean {
  if (kind !== 'call' && kind !== 'map') return false;
  const destination = destinationOf(node);
  return destination === 'open' || (destination === 'nowhere' && !(step && hasEnded(step)));
}
