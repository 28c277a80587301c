// The public types of durable steps.
import type { Span } from '../span';
import type { PreparedTask, TaskArguments, TaskDefinition } from '../task_definition';
import type { AnyCost, AnyTasks, Given, NamedCosts, PayloadOf, ResultOf, RetryPolicy, TaskMap } from '../task_types';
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

/** The options of `step.run`. They apply before the handler sees an error. */
export interface StepOptions {
  /**
   * Including the first. Without this option and `retryPolicy`, the handler sees the first error. With 1, the body starts
   * at most once, and the step rejects with `StepInterrupted` if its run ends first.
   */
  maxAttempts?: number | undefined;
  retryPolicy?: RetryPolicy | undefined;
  /** Fails an attempt with the code DEADLINE_EXCEEDED. Default: none. */
  timeout?: Span | undefined;
  /** What each attempt is expected to use in throttles with a unit, such as `{ tokens: 12000 }`. Default: none. */
  cost?: NamedCosts | undefined;
}

/** The argument of a body whose step has options. */
export interface StepAttempt {
  /** From 1. */
  attempt: number;
  /** Aborted by the step's timeout, and with the task's own signal. */
  signal: AbortSignal;
}

declare const valueType: unique symbol;

/** Created by `onSignal`. */
export interface SignalCase<Value = unknown> {
  signal: string;
  /** Exists only at compile time. */
  readonly [valueType]?: Value;
}

/** Created by `after`. */
export interface SleepCase {
  after: Span;
}

export type SelectCase = SignalCase | SleepCase | PreparedTask;

type CaseValue<Case> =
  Case extends PreparedTask<infer Result> ? Result : Case extends SignalCase<infer Value> ? Value : undefined;

/** The winner of a select. Testing `case` narrows the type of `value`. Only a signal has a `sender`. */
export type Selected<Cases> = {
  [Name in keyof Cases & string]: { case: Name; value: CaseValue<Cases[Name]>; sender: string };
}[keyof Cases & string];

export interface MapOptions<MaxFailures extends number = number, Cost = number> extends ChildOptions<Cost> {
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
      ? [payload?: PayloadOf<Types, Type>, options?: ChildOptions<AnyCost>]
      : [payload: PayloadOf<Types, Type>, options?: ChildOptions<AnyCost>]
  ): Promise<ResultOf<Types, Type>>;

  /** Enqueues one child per payload, and waits for all of them. `items` must be the same in every run. */
  map<Payload extends TaskArguments, Result, MaxFailures extends number = 0>(
    name: string,
    definition: TaskDefinition<Payload, Result>,
    items: Items<Given<Payload>>,
    options?: MapOptions<MaxFailures, AnyCost>,
  ): MapResults<Result, Tolerated<MaxFailures>>;
  /** The queue defaults to this task's. */
  map<Type extends keyof Types & string, MaxFailures extends number = 0>(
    name: string,
    type: Type,
    items: Items<PayloadOf<Types, Type>>,
    options?: MapOptions<MaxFailures, AnyCost>,
  ): MapResults<ResultOf<Types, Type>, Tolerated<MaxFailures>>;
}

/** The type of `task.step`. New methods belong here, because applications may implement `Steps`. */
export interface DurableSteps<Types extends TaskMap<Types> = AnyTasks> extends Steps<Types> {
  /** Calls `body` unless its result is stored, and resolves with the decoded stored result. */
  run<Result>(name: string, body: () => Result | PromiseLike<Result>): Promise<Result>;
  /** With its own retries, timeout or cost. */
  run<Result>(
    name: string,
    body: (attempt: StepAttempt) => Result | PromiseLike<Result>,
    options: StepOptions,
  ): Promise<Result>;

  /** Whether to take the new path of a code change. False only for a workflow that has passed this point without it. */
  patched(name: string): Promise<boolean>;

  /** Waits for the first case, and cancels the others. Rejects with `ChildFailed` if that is a child's failure. */
  select<Cases extends Record<string, SelectCase>>(name: string, cases: Cases): Promise<Selected<Cases>>;

  /** Registers a child that runs if this task fails, times out or is cancelled. The last one registered runs first. */
  defer(name: string, task: PreparedTask): Promise<void>;
  /** The queue defaults to this task's. */
  defer<Type extends keyof Types & string>(
    name: string,
    type: Type,
    ...rest: undefined extends PayloadOf<Types, Type>
      ? [payload?: PayloadOf<Types, Type>, options?: ChildOptions<AnyCost>]
      : [payload: PayloadOf<Types, Type>, options?: ChildOptions<AnyCost>]
  ): Promise<void>;
}
