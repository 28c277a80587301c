// The types of handlers and their options.
import type { ScheduleChange, ScheduleTimes } from '../admin_types';
import type { Span } from '../span';
import type { AnyTasks, PayloadOf, ResultOf, TaskMap } from '../task_types';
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

/** A schedule that is declared beside its handler. It needs either `cron` or `interval`. */
export type Periodic<Payload = unknown> = Pick<ScheduleTimes, 'cron' | 'interval' | 'timeZone'> &
  Pick<ScheduleChange, 'overlap' | 'catchUp'> & {
    /** The schedule's name. Default: `QUEUE/TYPE`. */
    name?: string;
    /** Default: the queue of the task definition, or else the worker's only queue. */
    queue?: string;
  } & (undefined extends Payload
    ? { payload?: Payload }
    : object extends Payload
      ? { payload?: Payload }
      : { payload: Payload });

export interface HandlerOptions<Payload = unknown> {
  /** Tasks of this type that run at once in this worker. Default: as many as the worker's concurrency allows. */
  concurrency?: number;
  /** The worker creates or updates these schedules when it starts. */
  periodic?: Periodic<Payload> | readonly Periodic<Payload>[];
  /** Runs the handler and its middleware in a child process; see the worker's option `sandbox`. */
  sandboxed?: boolean;
  /** Types do not exist at run time, so the handler receives all fields of the payload. */
  unknownFields?: 'ignore';
}

export interface BatchOptions<Payload = unknown> extends Omit<HandlerOptions<Payload>, 'sandboxed' | 'unknownFields'> {
  /** Tasks that the handler gets at most. Default: the worker's concurrency. */
  maxSize?: number;
  /** How long a task waits for company. Default 10 ms, at most 10 s. */
  maxWait?: Span;
}

export type HandlerFor<Types extends TaskMap<Types>, Type extends keyof Types> = Handler<
  PayloadOf<Types, Type>,
  ResultOf<Types, Type>,
  Types
>;
