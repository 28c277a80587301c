// Calls handlers in the same way for a worker, a sandbox process and TestQueue: payload, async context, span, middleware.
import { AsyncResource } from 'node:async_hooks';
import { ConversionError } from '../codecs';
import { shown } from '../errors';
import { decodeValue, type Codecs } from '../payload';
import { ChildFailed } from '../steps/errors';
import { wrapCombinators } from '../steps/promises/combinators';
import { traceBatch, traceRun } from '../tracing';
import { taskStorage } from './current_task';
import { isError, isInstance, reportError } from './error_report';
import type { BatchHandler, Middleware } from './handlers';
import { RejectError, Snooze } from './outcomes';
import type { Registry } from './registry';
import type { TaskContext } from './task_context';

/** Called exactly once for each task, with what its handler returned or threw. */
export type Settle = (task: TaskContext, returned: boolean, value: unknown) => void;

interface BatchItem {
  payload: unknown;
  task: TaskContext;
}

export class Executor {
  /** Every attempt starts from a copy of this context. No application code runs in it, so it never changes. */
  private readonly root = new AsyncResource('PenstockWorker');
  /** Types whose handlers have called steps. Their promises are tracked from the start of a run. */
  readonly durableTypes = new Set<string>();

  constructor(
    private readonly registry: Registry,
    private readonly codecs: Codecs | undefined,
  ) {
    wrapCombinators();
  }

  /** Calls `run` in a fresh async context, so that `AsyncLocalStorage.enterWith` does not outlive it. */
  isolated<Result>(task: TaskContext | undefined, run: () => Result): Result {
    return this.root.runInAsyncScope(inNewScope<Result>, undefined, task, run);
  }

  run(task: TaskContext, settle: Settle): void {
    let ended = false;
    const end = (value: unknown, returned = true): void => {
      if (ended) return;
      ended = true;
      if (task.scheduler?.journal.loaded) this.durableTypes.add(task.type);
      settleAfterSteps(settle, task, returned, value);
    };
    const fail = (task.interrupt = (error: unknown): void => end(error, false));
    const call = (traced: boolean): unknown => (traced ? interruptible(task, this.call(task)) : this.call(task));
    if (task.delivery.hasSteps || (this.durableTypes.size > 0 && this.durableTypes.has(task.type)))
      task.openSteps().scheduler.tracker.isLate = false;
    let result: unknown;
    try {
      result = this.isolated(task, () => adopted(traceRun(task, call)));
    } catch (error) {
      return fail(error);
    }
    if (!(result instanceof Promise)) return end(result);
    task.result ??= result;
    task.scheduler?.tracker.track(result);
    result.then(end, fail);
  }

  async runBatch(tasks: readonly TaskContext[], settle: Settle): Promise<void> {
    const items: BatchItem[] = [];
    for (const task of tasks) {
      try {
        items.push({ payload: this.payloadOf(task), task });
      } catch (error) {
        settleAfterSteps(settle, task, false, error);
      }
    }
    if (items.length === 0) return;
    const readable = items.map(({ task }) => task);
    const { handlers, middleware } = this.registry;
    const handler = handlers.get(readable[0]!.type)!.batch!;
    const results = await this.isolated(undefined, () =>
      traceBatch(readable, () =>
        middleware.length === 0 ? callBatch(handler, items) : callBatchThrough(middleware, handler, items),
      ),
    ).catch((reason: unknown) => items.map(() => rejected(reason)));
    let durable: TaskContext[] | undefined;
    results.forEach((result, i) => {
      const task = readable[i]!;
      if (result.status === 'fulfilled') return settleAfterSteps(settle, task, true, result.value);
      const owner = (durable ??= readable.filter(({ scheduler }) => scheduler)).find((each) =>
        owns(each, result.reason),
      );
      settleAfterSteps(settle, task, false, (owner ?? task) === task ? result.reason : new Snooze(0));
    });
  }

  private call(task: TaskContext): unknown {
    const { handlers, middleware } = this.registry;
    const handler = handlers.get(task.type)!.handler!;
    const payload = this.payloadOf(task);
    return middleware.length === 0
      ? handler(payload, task)
      : callThrough(middleware, task, () => interruptible(task, handler(payload, task)));
  }

  /** An unreadable payload rejects its task. JSON that the codec cannot convert is retried, for an upgraded worker. */
  private payloadOf(task: TaskContext): unknown {
    const { normalize } = this.registry.handlers.get(task.type)!;
    const codec = this.codecs?.[task.type]?.payload;
    let payload: unknown;
    try {
      payload = decodeValue(task.payloadBytes, task.contentType, codec);
    } catch (error) {
      if (error instanceof ConversionError) throw error;
      throw new RejectError(`the payload cannot be read: ${reportError(error).message}`, { cause: error });
    }
    return payload ?? normalize(payload);
  }
}

/** Whether a step of this task threw the error, which then does not concern the other tasks of its batch. */
function owns({ scheduler }: TaskContext, error: unknown): boolean {
  const { failures, halt } = scheduler!;
  return isInstance(error, ChildFailed) ? failures.has(error) : halt !== undefined && error === halt;
}

function settleAfterSteps(settle: Settle, task: TaskContext, returned: boolean, value: unknown): void {
  if (task.cancelReason === 'shutdown' && returned) {
    // The handler may have returned only because it was asked to stop.
    returned = false;
    value = task.signal.reason;
  } else if (task.cancelReason === undefined && !returned) task.earlyFailure = value;
  const { scheduler } = task.delivery.hasSteps ? task.openSteps() : task;
  if (scheduler === undefined) settleAfterFollowUps(settle, task, returned, value);
  else void scheduler.finish(returned, value).then((outcome) => settleAfterFollowUps(settle, task, ...outcome));
}

function settleAfterFollowUps(settle: Settle, task: TaskContext, returned: boolean, value: unknown): void {
  const pending = task.pendingFollowUps?.splice(0);
  if (!pending?.length) return settleAfterReports(settle, task, returned, value);
  if (!returned) {
    // The next attempt needs a checkpoint that still waits for enqueue middleware.
    return void Promise.allSettled([task.pendingCheckpoint]).then(() => settleAfterReports(settle, task, false, value));
  }
  Promise.all(pending).then(
    () => settleAfterFollowUps(settle, task, true, value),
    (error: unknown) => settleAfterReports(settle, task, false, error),
  );
}

function settleAfterReports(settle: Settle, task: TaskContext, returned: boolean, value: unknown): void {
  const { output, costs, transfers } = task;
  if (output === undefined && costs === undefined && transfers === undefined) return settle(task, returned, value);
  task.end();
  void Promise.all([output?.finish(returned, value), transfers?.finish(returned), costs?.flush()]).then(
    ([outputError, fileError]) => {
      const error = outputError ?? fileError;
      return error === undefined ? settle(task, returned, value) : settle(task, false, error);
    },
  );
}

/** Rejects when the handler is abandoned, so that the middleware and the span around it end too. */
function interruptible(task: TaskContext, result: unknown): unknown {
  if (!isThenable(result)) return result;
  const outer = task.interrupt;
  const outerResult = task.result;
  const inner = (task.result = Promise.resolve(result));
  const wrapper = new Promise((resolve, reject) => {
    let left = false;
    const leave = (settle: typeof resolve) => (value: unknown) => {
      if (left) return;
      left = true;
      task.interrupt = outer;
      task.result = outerResult;
      task.scheduler?.releaseWaits();
      settle(value);
    };
    task.interrupt = leave(reject);
    inner.then(leave(resolve), leave(reject));
  });
  const tracker = task.scheduler?.tracker;
  tracker?.track(inner).feed(tracker.track(wrapper));
  return wrapper;
}

/** Calls `run` in a copy of the current async context. */
function inNewScope<Result>(task: TaskContext | undefined, run: () => Result): Result {
  return new AsyncResource('PenstockTask').runInAsyncScope(() => {
    taskStorage.enterWith(task);
    return run();
  });
}

/** Turns a thenable, such as a lazy database query, into a promise. Unlike a thenable, that settles only once. */
function adopted(value: unknown): unknown {
  return isThenable(value) ? Promise.resolve(value) : value;
}

function isThenable(value: unknown): boolean {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === 'function';
}

function batchResult(value: unknown): PromiseSettledResult<unknown> {
  return isError(value) ? rejected(value) : { status: 'fulfilled', value };
}

function rejected(reason: unknown): PromiseSettledResult<unknown> {
  return { status: 'rejected', reason };
}

/** Calls a handler through the middleware, the first one outermost. */
function callThrough(middleware: readonly Middleware[], task: TaskContext, handler: () => unknown): unknown {
  const enter = (layer: number): unknown => {
    const wrap = middleware[layer];
    if (wrap === undefined) return handler();
    let inner: Promise<unknown> | undefined;
    let failed = false;
    const next = async (): Promise<unknown> => {
      try {
        return await enter(layer + 1);
      } catch (error) {
        failed = true;
        throw error;
      }
    };
    const result: unknown = wrap(task, () => (inner = Promise.resolve().then(next)));
    // Middleware in the style of Express or Koa returns nothing. The handler still decides the outcome, unless the
    // middleware has caught its error.
    if (result === undefined || result === inner) return inner;
    if (!isThenable(result)) return result;
    return Promise.resolve(result).then((value) => (value === undefined && !failed ? inner : value));
  };
  return enter(0);
}

async function callBatch(handler: BatchHandler, items: readonly BatchItem[]): Promise<PromiseSettledResult<unknown>[]> {
  try {
    const results: unknown = await handler([...items]);
    if (Array.isArray(results) && results.length === items.length) {
      if (!results.some(isThenable)) return Array.from(results, batchResult);
      return await Promise.all(Array.from(results, (value) => Promise.resolve(value).then(batchResult, rejected)));
    }
    const count = Array.isArray(results) ? `${results.length} results` : shown(results);
    throw new Error(
      `the batch handler returned ${count} for ${items.length} tasks; return an array with one result per task`,
    );
  } catch (error) {
    return items.map(() => rejected(error));
  }
}

/**
 * Enters the middleware of every task, calls the batch handler outside all of them, and leaves the middleware
 * in reverse order. Each middleware sees the result of its own task.
 */
async function callBatchThrough(
  middleware: readonly Middleware[],
  handler: BatchHandler,
  items: readonly BatchItem[],
): Promise<PromiseSettledResult<unknown>[]> {
  const entered: { at: number; resume: (result: PromiseSettledResult<unknown>) => void }[] = [];
  const chains: Promise<PromiseSettledResult<unknown>>[] = [];
  const enter = (task: TaskContext, at: number, arrive: () => void): void => {
    let called = false;
    const innermost = async (): Promise<unknown> => {
      if (called) throw new Error('a middleware called next() twice or too late, which a batch does not allow');
      called = true;
      const result = await new Promise<PromiseSettledResult<unknown>>((resume) => {
        task.batchScope = new AsyncResource('PenstockBatch');
        entered.push({ at, resume });
        arrive();
      });
      if (result.status === 'rejected') throw result.reason;
      return result.value;
    };
    chains[at] = inNewScope(task, async (): Promise<PromiseSettledResult<unknown>> => {
      try {
        return { status: 'fulfilled', value: await callThrough(middleware, task, innermost) };
      } catch (error) {
        return rejected(error);
      } finally {
        // A task that ends in its middleware must not hold up the others.
        called = true;
        arrive();
      }
    });
  };
  await Promise.all(items.map(({ task }, at) => new Promise<void>((arrive) => enter(task, at, arrive))));
  const batch = entered.map(({ at }) => items[at]!);
  const results = batch.length === 0 ? [] : await inNewScope(undefined, () => callBatch(handler, batch));
  for (const [place, { at, resume }] of [...entered.entries()].reverse()) {
    resume(results[place]!);
    await chains[at];
  }
  return Promise.all(chains);
}
