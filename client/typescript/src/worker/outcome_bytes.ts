// What became of a task, as the broker is told.
import { PenstockError, shown } from '../errors';
import { encodeTaskOutcome, type TaskOutcomeFailedInit } from '../gen/messages';
import { encodeValue, type Codecs } from '../payload';
import type { Writer } from '../wire';
import { RejectError, Release, RetryError, Snooze } from './outcomes';
import { outcomeDone, outcomeOther, type Limits } from './protocol';
import type { TaskContext } from './task_context';
import { cut, cutMiddle } from './text';

const errorTypeMax = 256;
// Fields of TaskOutcome and of Completed.
const completedTag = 26;
const resultTag = 10;
const contentTypeTag = 18;

/** Writes the outcome of a handler that returned, and returns its kind. */
export function writeResult(
  w: Writer,
  task: TaskContext,
  value: unknown,
  codecs: Codecs | undefined,
  limits: Limits,
): number {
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
            `the result has ${size} bytes, and the broker takes ${limits.result}; store it elsewhere and return where`,
          );
        }
      }
      w.tag(contentTypeTag);
      w.string(contentType!, 'contentType');
    }
    const { followUps } = task;
    if (followUps !== undefined) {
      w.need(followUps.pos);
      w.buffer.set(followUps.written(), w.pos);
      w.pos += followUps.pos;
    }
    w.end(at);
    return outcomeDone;
  } catch (error) {
    // The work is done, and doing it again would end the same.
    w.pos = start;
    const problem = error instanceof Error ? error.message : shown(error);
    return writeFailure(w, task, error instanceof RejectError ? error : new RejectError(problem), limits);
  }
}

/** Writes the outcome of a handler that threw, and returns its kind. */
export function writeFailure(w: Writer, task: TaskContext, thrown: unknown, limits: Limits): number {
  const start = w.pos;
  try {
    writeThrown(w, task, thrown, limits);
  } catch (error) {
    // What it threw has a wrong field, for instance a delay that is none.
    w.pos = start;
    encodeTaskOutcome(w, { failed: { error: errorOf(error, limits.error) } });
  }
  return outcomeOther;
}

function writeThrown(w: Writer, task: TaskContext, thrown: unknown, limits: Limits): void {
  if (task.cancelReason !== undefined) {
    encodeTaskOutcome(w, task.cancelReason === 'shutdown' ? { released: {} } : { cancelled: {} });
  } else if (thrown instanceof Release) {
    encodeTaskOutcome(w, { released: {} });
  } else if (thrown instanceof Snooze) {
    encodeTaskOutcome(w, { snoozed: { delay: thrown.delay, cool: thrown.cool } });
  } else {
    const failed: TaskOutcomeFailedInit = { error: errorOf(thrown, limits.error) };
    if (thrown instanceof RejectError) failed.reject = true;
    if (thrown instanceof RetryError) {
      failed.retryAfter = thrown.delay;
      failed.cool = thrown.cool;
    }
    encodeTaskOutcome(w, { failed });
  }
}

function errorOf(thrown: unknown, bytesMax: number): { type: string; message: string; detail: string } {
  if (!(thrown instanceof Error)) {
    return {
      type: typeof thrown,
      message: cutMiddle(`the handler threw ${shown(thrown)}, which is no Error`, bytesMax),
      detail: '',
    };
  }
  const type = thrown instanceof PenstockError ? thrown.code : thrown.constructor.name || thrown.name;
  const message = cutMiddle(thrown.message, bytesMax);
  const room = bytesMax - Buffer.byteLength(message);
  // How it came to say so is of no interest.
  const expected = thrown instanceof RejectError || thrown instanceof RetryError;
  const detail = expected && thrown.cause === undefined ? '' : stackOf(thrown);
  return { type: cut(type, errorTypeMax), message, detail: room > 64 ? cutMiddle(detail, room) : '' };
}

function stackOf(error: Error): string {
  const stack = error.stack ?? '';
  const { cause } = error;
  return cause instanceof Error ? `${stack}\ncaused by ${stackOf(cause)}` : stack;
}
