// What became of a task, as the broker is told.
import { isPermanentFileError } from '../files/permanent';
import { encodeTaskOutcome, type TaskOutcomeFailedInit } from '../gen/messages';
import { encodeValue } from '../payload';
import { toDelay } from '../span';
import { ChildFailed, Suspended, WorkflowStopped } from '../steps/errors';
import type { Writer } from '../wire';
import {
  baseTypesOf,
  decisionIn,
  exceedsFollowUpLimit,
  formatReport,
  isError,
  isInstance,
  reportError,
  toError,
} from './error_report';
import { oversizeProblem } from './outbox';
import { RejectError, Release, RetryError, Snooze } from './outcomes';
import {
  outcomeDead,
  outcomeDone,
  outcomeFailed,
  outcomeInterrupted,
  outcomeOther,
  outcomeStopped,
  type ContextLinks,
  type Limits,
} from './protocol';
import { TaskCancelled } from './task_cancelled';
import type { TaskContext } from './task_context';
import { cutMiddle } from './text';

const contentTypeMax = 128;
// Fields of TaskOutcome and of Completed.
const completedTag = 26;
const resultTag = 10;
const contentTypeTag = 18;

export interface Verdict {
  /** One of the `outcome...` constants. */
  kind: number;
  /** Set if the attempt failed. */
  error?: Error | undefined;
}

const completed: Verdict = { kind: outcomeDone };

export function timeoutVerdict(task: TaskContext): Verdict {
  const error = new TaskCancelled('timeout');
  // The frames would be the worker's, not the handler's.
  error.stack = String(error);
  return { kind: task.isLastAttempt ? outcomeDead : outcomeFailed, error };
}

/** Writes the outcome of a handler that returned or threw `value`. It does not throw. */
export function writeOutcome(
  w: Writer,
  task: TaskContext,
  returned: boolean,
  value: unknown,
  links: ContextLinks,
): Verdict {
  return returned ? writeResult(w, task, value, links) : writeFailure(w, task, value, links.limits);
}

function writeResult(w: Writer, task: TaskContext, value: unknown, { codecs, limits }: ContextLinks): Verdict {
  const start = w.pos;
  try {
    const { bytes, contentType } = encodeValue(value, codecs?.[task.type]?.result, 'result');
    w.tag(completedTag);
    const at = w.begin();
    if (bytes !== undefined) {
      w.tag(resultTag);
      const before = w.pos;
      w.bytes(bytes, 'result');
      if (w.pos - before > limits.result) {
        const size = typeof bytes === 'string' ? Buffer.byteLength(bytes) : bytes.length;
        if (size > limits.result) {
          throw new RejectError(
            `the result has ${size} bytes, but the broker accepts at most ${limits.result}; store large data as a file with task.attach`,
          );
        }
      }
      if (contentType!.length > contentTypeMax)
        throw new RejectError(`the result's content type must have at most ${contentTypeMax} bytes`);
      w.tag(contentTypeTag);
      w.string(contentType!, 'contentType');
    }
    if (task.followUps !== undefined) w.copy(task.followUps.encoded);
    w.end(at);
    const problem = oversizeProblem(w.pos - start, limits.message);
    if (problem !== undefined) throw new RejectError(problem);
    return completed;
  } catch (error) {
    // The work is done, and doing it again would end the same.
    w.pos = start;
    const rejection = isInstance(error, RejectError) ? error : new RejectError(reportError(error).message);
    return writeFailed(w, task, rejection, { reject: true }, limits);
  }
}

function writeFailure(w: Writer, task: TaskContext, thrown: unknown, limits: Limits): Verdict {
  const start = w.pos;
  try {
    return writeThrown(w, task, thrown, limits);
  } catch (error) {
    // What it threw has an invalid field, such as its delay.
    w.pos = start;
    return writeFailed(w, task, error, {}, limits);
  }
}

function writeThrown(w: Writer, task: TaskContext, thrown: unknown, limits: Limits): Verdict {
  const decision = decisionIn(thrown);
  const precedesShutdown =
    task.cancelReason === 'shutdown' && task.earlyFailure !== undefined && task.earlyFailure === thrown;
  if (task.cancelReason !== undefined && !precedesShutdown) {
    const released = task.cancelReason === 'shutdown' || task.cancelReason === 'lease_lost';
    const interrupted = !(decision instanceof Release || decision instanceof Snooze);
    encodeTaskOutcome(w, released ? { released: { interrupted } } : { cancelled: {} });
    return { kind: interrupted && task.cancelReason === 'shutdown' ? outcomeInterrupted : outcomeOther };
  }
  const rejection = task.scheduler?.failures.rejectionFor(thrown);
  if (isInstance(thrown, Suspended)) {
    encodeTaskOutcome(w, { snoozed: { steps: thrown.steps } });
  } else if (isInstance(thrown, WorkflowStopped)) {
    // The name may be the invalid part of the step.
    const step = Buffer.from(thrown.step).toString();
    return {
      ...writeFailed(w, task, thrown, { reject: true, stop: thrown.reason, step }, limits),
      kind: outcomeStopped,
    };
  } else if (decision instanceof ChildFailed) {
    return writeFailed(w, task, decision, { reject: true, childFailed: true }, limits, rejection);
  } else if (rejection !== undefined) {
    return writeFailed(w, task, thrown, { reject: true }, limits, rejection);
  } else if (decision instanceof Release) {
    encodeTaskOutcome(w, { released: { interrupted: false } });
  } else if (decision instanceof Snooze) {
    encodeTaskOutcome(w, { snoozed: { delay: toDelay(decision.delay ?? 0), cool: decision.cool } });
  } else if (decision instanceof RetryError) {
    const retryAfter = decision.delay === undefined || decision.delay === null ? undefined : toDelay(decision.delay);
    return writeFailed(w, task, thrown, { retryAfter, cool: decision.cool }, limits);
  } else {
    const reject = decision !== undefined || exceedsFollowUpLimit(thrown) || isPermanentFileError(thrown);
    return writeFailed(w, task, thrown, { reject }, limits);
  }
  return { kind: outcomeOther };
}

function writeFailed(
  w: Writer,
  task: TaskContext,
  thrown: unknown,
  failed: TaskOutcomeFailedInit,
  limits: Limits,
  note?: string,
): Verdict {
  const bytesMax = Math.min(limits.error, limits.message / 2);
  // The message leaves at least half of the room to the stack.
  const report = reportError(thrown, bytesMax >> 1);
  const message = note === undefined ? report.message : cutMiddle(`${report.message} (${note})`, bytesMax >> 1);
  const type = failed.childFailed ? 'child failed' : failed.stop ? 'step' : report.type;
  const room = bytesMax - Buffer.byteLength(message);
  const deliberate = (isInstance(thrown, RejectError) || isInstance(thrown, RetryError)) && report.cause === undefined;
  const detail = deliberate || !isError(thrown) || room <= 64 ? '' : cutMiddle(formatReport(report), room);
  encodeTaskOutcome(w, { failed: { ...failed, error: { type, message, detail, baseTypes: baseTypesOf(thrown) } } });
  const kind = failed.reject || task.isLastAttempt ? outcomeDead : outcomeFailed;
  return { kind, error: isError(thrown) ? thrown : toError(report) };
}
