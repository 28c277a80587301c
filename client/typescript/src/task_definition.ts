// A task's queue, type, default options and TypeScript types, declared once for producers and workers.
import { checkFixedKey } from './cache/policy';
import { splitCost, withNumericCost } from './costs/check';
import { brand } from './identity';
import { checkOptions, isRecord } from './options';
import * as shapes from './shapes';
import { checkDefinition, typed, type Typed } from './task_spec';
import type { AnyCost, NewTask, TaskOptions, WorkflowGraph } from './task_types';

/** The payload of a defined task: an object of named arguments, or `void` for none. */
// eslint-disable-next-line @typescript-eslint/no-invalid-void-type -- makes the parameter of `with` optional
export type TaskArguments = object | void;

declare const resultType: unique symbol;

/** A task with its payload and options, for `enqueue`, `enqueueMany`, follow-up tasks and schedules. */
export interface PreparedTask<Result = unknown> extends TaskOptions {
  queue: string;
  type: string;
  payload: unknown;
  /** Exists only at compile time. */
  readonly [resultType]: Result;
}

/** Created by `defineTask`. */
export class TaskDefinition<Payload extends TaskArguments = void, Result = unknown> {
  static {
    brand(this, 'TaskDefinition');
  }

  readonly queue: string;
  readonly type: string;
  readonly options: Readonly<TaskOptions>;
  /** Set by `Workflow.define`. */
  readonly workflow: WorkflowGraph | undefined;

  /** @internal */
  constructor(queue: string, type: string, options: TaskOptions<AnyCost>, workflow?: WorkflowGraph) {
    checkDefinition(queue, type, options);
    this.queue = queue;
    this.type = type;
    this.workflow = workflow;
    this.options = Object.freeze({ ...withNumericCost(options) });
  }

  /** Prepares one task. `options` override the definition's; `headers`, `retryPolicy`, `cache` and named costs are merged by key. */
  with(payload: Payload, options?: TaskOptions<AnyCost> & { queue?: string | undefined }): PreparedTask<Result> {
    const task: NewTask & Typed = { queue: this.queue, type: this.type, payload, [typed]: true, ...this.options };
    if (this.workflow !== undefined) task.workflow = this.workflow;
    if (options !== undefined) override(task, options);
    if (this.options.cache?.key) checkFixedKey(this.type, payload, options?.cache);
    return task as PreparedTask<Result>;
  }
}

/** Only a task without arguments can have a cache key in its definition. */
export function defineTask<Payload extends TaskArguments = void, Result = unknown>(
  queue: string,
  type: string,
  options: TaskOptions<AnyCost> & { cache: { key: string } },
): [keyof Payload] extends [never]
  ? TaskDefinition<Payload, Result>
  : { error: 'all payloads would share one cached result; pass cache.key to with(payload, options) instead' };
/** Declares a task type. Invalid options throw here, not at the first enqueue. */
export function defineTask<Payload extends TaskArguments = void, Result = unknown>(
  queue: string,
  type: string,
  options?: TaskOptions<AnyCost>,
): TaskDefinition<Payload, Result>;
export function defineTask(queue: string, type: string, options: TaskOptions<AnyCost> = {}): unknown {
  return new TaskDefinition(queue, type, options);
}

const overrides = { ...shapes.taskOptions, queue: true } as const;

/** @internal */
export function override(task: TaskOptions, options: TaskOptions<AnyCost>): void {
  checkOptions(options, overrides);
  const { headers, retryPolicy, cache, cost, namedCosts } = task;
  // An override also replaces the default's other spelling.
  if (options.runTime !== undefined) task.delay = undefined;
  if (options.delay !== undefined) task.runTime = undefined;
  if (options.retryPolicy?.maxAttempts !== undefined) task.maxAttempts = undefined;
  assignDefined(task, options);
  if (headers && isRecord(options.headers)) task.headers = { ...headers, ...options.headers };
  if (retryPolicy && options.retryPolicy) task.retryPolicy = assignDefined({ ...retryPolicy }, options.retryPolicy);
  if (cache && options.cache) task.cache = assignDefined({ ...cache }, options.cache);
  if (options.cost === undefined && options.namedCosts === undefined) return;
  const [defaults, given] = [splitCost({ cost, namedCosts }), splitCost(options)];
  if (defaults.namedCosts === undefined && given.namedCosts === undefined) return;
  task.cost = given.cost ?? defaults.cost;
  task.namedCosts = { ...defaults.namedCosts, ...given.namedCosts };
}

function assignDefined<Target extends object>(target: Target, source: Target): Target {
  for (const name in source) if (source[name] !== undefined) target[name] = source[name];
  return target;
}
