// The public types of durable steps.
import type { Span } from '../span';
import type { PreparedTask, TaskArguments, TaskDefinition } from '../task_definition';
import type { AnyTasks, Given, PayloadOf, ResultOf, TaskMap } from '../task_types';
import type { ChildOptions, Tolerated } from '../workflows/types';

/** A signal that a step has received. */
export interface Signal<Value = unknown> {
  value: Value;
  /** The principal that sent it. Empty without an access file. */
  sender: string;
}

export interface SignalWaitOptions {
  /** Default: the step's name. */
  signalName?: string | undefined;
  /** Default: none. */
  timeout?: Span | undefined;
}

export interface MapOptions<MaxFailures extends number = number> extends ChildOptions {
  /** How many children may fail without failing the step. Their results are `null`. Default 0. */
  maxFailures?: MaxFailures | undefined;
}

/** The results of a fan-out in input order. `for await` reads them page by page, and `await` collects them. */
export interface MapResults<Result, Failure = never>
  extends AsyncIterable<Result | Failure>, PromiseLike<(Result | Failure)[]> {
  /** Yields entries like those of `Promise.allSettled`. The `reason` of a tolerated failure is a `ChildFailed`. */
  settled(): AsyncIterable<PromiseSettledResult<Result>>;
}

export type Items<Item> = Iterable<Item> | AsyncIterable<Item>;

/** The durable steps of a task. A handler that runs again gets the stored results of its steps, matched by name. */
export interface Steps<Types extends TaskMap<Types> = AnyTasks> {
  /** Calls `body` unless its result is stored, and resolves with the decoded stored result. */
  run<Result>(name: string, body: () => Result | PromiseLike<Result>): Promise<Result>;

  /** Waits without a worker slot. A negative duration means no wait. */
  sleep(name: string, duration: Span): Promise<void>;

  /** Waits for a signal without a worker slot. */
  waitForSignal<Value = unknown>(
    name: string,
    options?: SignalWaitOptions & { timeout?: undefined },
  ): Promise<Signal<Value>>;
  /** Resolves with `undefined` if the timeout passes first. */
  waitForSignal<Value = unknown>(name: string, options: SignalWaitOptions): Promise<Signal<Value> | undefined>;

  /** Enqueues a child and waits for its result. Rejects with `ChildFailed` if the child does not complete. */
  call<Result>(name: string, task: PreparedTask<Result>): Promise<Result>;
  /** The queue defaults to this task's. */
  call<Type extends keyof Types & string>(
    name: string,
    type: Type,
    ...rest: undefined extends PayloadOf<Types, Type>
      ? [payload?: PayloadOf<Types, Type>, options?: ChildOptions]
      : [payload: PayloadOf<Types, Type>, options?: ChildOptions]
  ): Promise<ResultOf<Types, Type>>;

  /** Enqueues one child per payload, and waits for all of them. `items` must be the same in every run. */
  map<Payload extends TaskArguments, Result, MaxFailures extends number = 0>(
    name: string,
    definition: TaskDefinition<Payload, Result>,
    items: Items<Given<Payload>>,
    options?: MapOptions<MaxFailures>,
  ): MapResults<Result, Tolerated<MaxFailures>>;
  /** The queue defaults to this task's. */
  map<Type extends keyof Types & string, MaxFailures extends number = 0>(
    name: string,
    type: Type,
    items: Items<PayloadOf<Types, Type>>,
    options?: MapOptions<MaxFailures>,
  ): MapResults<ResultOf<Types, Type>, Tolerated<MaxFailures>>;
}
