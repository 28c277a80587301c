// The handlers of a worker, and how each is called.
import { invalidField, shown } from '../errors';
import { decodeValue, type Codecs } from '../payload';
import type { Span } from '../span';
import type { AnyTasks, PayloadOf, ResultOf, TaskMap } from '../task_types';
import { RejectError } from './outcomes';
import type { TaskContext } from './task_context';

export type Handler<Payload = unknown, Result = unknown, Types extends TaskMap<Types> = AnyTasks> = (
  payload: Payload,
  task: TaskContext<Types>,
) => Result | Promise<Result>;

/** Gets several tasks at once. It returns a result for each, in their order; one that is an Error fails its task. */
export type BatchHandler<Payload = unknown, Result = unknown, Types extends TaskMap<Types> = AnyTasks> = (
  tasks: readonly { payload: Payload; task: TaskContext<Types> }[],
) => readonly (Result | Error)[] | Promise<readonly (Result | Error)[]>;

/** Wraps every handler. It may look at the task, and must return what `next` returns, or throw. */
export type Middleware<Types extends TaskMap<Types> = AnyTasks> = (
  task: TaskContext<Types>,
  next: () => Promise<unknown>,
) => unknown;

export interface HandlerOptions {
  /** Tasks of this type that run at once in this worker. Default: as many as the worker's concurrency allows. */
  concurrency?: number;
}

export interface BatchOptions extends HandlerOptions {
  /** Tasks that the handler gets at most. Default: the worker's concurrency. */
  maxSize?: number;
  /** How long a task waits for company. Default 10 ms, at most 10 s. */
  maxWait?: Span;
}

export interface Registered {
  type: string;
  options: BatchOptions;
  /** Runs one task. */
  handler?: Handler;
  batch?: BatchHandler;
}

export type HandlerFor<Types extends TaskMap<Types>, Type extends keyof Types> = Handler<
  PayloadOf<Types, Type>,
  ResultOf<Types, Type>,
  Types
>;

/** The payload as the handler gets it. One that cannot be read will not get better: the task is rejected. */
export function payloadOf(task: TaskContext, codecs: Codecs | undefined): unknown {
  try {
    return decodeValue(task.payloadBytes, task.contentType, codecs?.[task.type]?.payload);
  } catch (error) {
    const problem = error instanceof Error ? error.message : shown(error);
    throw new RejectError(`the payload cannot be read: ${problem}`, { cause: error });
  }
}

/** Calls a handler through the middleware, the first one outermost. */
export function callThrough(middleware: readonly Middleware[], task: TaskContext, handler: () => unknown): unknown {
  const enter = (layer: number): unknown => {
    const wrap = middleware[layer];
    return wrap === undefined ? handler() : wrap(task, () => Promise.resolve().then(() => enter(layer + 1)));
  };
  return enter(0);
}

/**
 * Calls a batch handler through the middleware of each task. All of them are entered before the handler is called, and
 * each sees the result of its own task.
 */
export async function callBatch(
  batch: BatchHandler,
  middleware: readonly Middleware[],
  tasks: readonly { payload: unknown; task: TaskContext }[],
): Promise<PromiseSettledResult<unknown>[]> {
  const entered: { payload: unknown; task: TaskContext }[] = [];
  let call: () => void = () => undefined;
  const results = new Promise<readonly unknown[]>((resolve) => {
    call = () => resolve(entered.length === 0 ? [] : resultsOf(batch, entered));
  });
  let outside = tasks.length;
  const arrive = (): void => {
    if (--outside === 0) call();
  };
  const runs = tasks.map(async (item) => {
    let arrived = false;
    try {
      return await callThrough(middleware, item.task, async () => {
        if (arrived) throw new Error('a middleware called next() twice, which a batch does not allow');
        arrived = true;
        const place = entered.push(item) - 1;
        arrive();
        const result = (await results)[place];
        if (result instanceof Error) throw result;
        return result;
      });
    } finally {
      // It ended in the middleware: the others still have to go.
      if (!arrived) arrive();
    }
  });
  return Promise.allSettled(runs);
}

async function resultsOf(
  batch: BatchHandler,
  tasks: readonly { payload: unknown; task: TaskContext }[],
): Promise<readonly unknown[]> {
  const results: unknown = await batch(tasks);
  if (Array.isArray(results) && results.length === tasks.length) return results as unknown[];
  const count = Array.isArray(results) ? `${results.length} results` : shown(results);
  throw new Error(
    `the batch handler returned ${count} for ${tasks.length} tasks; it has to return an array with one for each`,
  );
}

export function checkCount(value: number | undefined, field: string, max: number): void {
  if (value !== undefined && (!Number.isInteger(value) || value < 1 || value > max)) {
    throw invalidField(field, `must be 1 to ${max}, is ${shown(value)}`);
  }
}
