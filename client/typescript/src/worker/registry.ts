// What an application has registered with a worker.
import type { NewSchedule } from '../admin_types';
import { invalidField, shown } from '../errors';
import { checkOptions } from '../options';
import { toMillis } from '../span';
import { checkName } from '../task_spec';
import type { TaskOptions } from '../task_types';
import type { BatchHandler, BatchOptions, Handler, HandlerOptions, Middleware } from './handlers';
import { Hooks } from './hooks';
import { toSchedule } from './periodic';
import { checkCount, type Settings } from './settings';

/** A task type, or a task definition. */
export type Target = string | { queue: string; type: string; options: TaskOptions; workflow?: unknown };

export interface Registered {
  type: string;
  /** The queue of its task definition. */
  queue: string | undefined;
  concurrency: number | undefined;
  /** Turns an empty or null payload into what the handler expects. */
  normalize: (payload: unknown) => unknown;
  handler?: Handler;
  sandboxed?: boolean | undefined;
  batch?: BatchHandler;
  maxSize?: number | undefined;
  maxWait?: number;
}

export function batchSize({ maxSize, concurrency }: Registered, slots: number): number {
  return Math.min(maxSize ?? slots, concurrency ?? slots, slots);
}

export class Registry {
  readonly handlers = new Map<string, Registered>();
  readonly middleware: Middleware[] = [];
  readonly hooks = new Hooks();
  readonly schedules = new Map<string, NewSchedule>();

  constructor(private readonly settings: Settings) {}

  /** The queues of the task definitions. */
  get queues(): string[] {
    return [...new Set([...this.handlers.values()].flatMap(({ queue }) => queue ?? []))];
  }

  get hasSandboxed(): boolean {
    return [...this.handlers.values()].some(({ sandboxed }) => sandboxed);
  }

  add(target: Target, handler: Handler, options: HandlerOptions): void {
    checkOptions(options, ['concurrency', 'periodic', 'sandboxed', 'unknownFields']);
    checkFunction(handler, 'handler');
    if ((options.unknownFields ?? 'ignore') !== 'ignore') {
      const remedy = 'remove the option, and validate the payload in the handler, as in schema.strict().parse(payload)';
      throw invalidField(
        'unknownFields',
        `${shown(options.unknownFields)} needs a schema, but types do not exist at run time; ${remedy}`,
      );
    }
    const { sandboxed = false } = options;
    if (typeof sandboxed !== 'boolean') throw invalidField('sandboxed', `must be a boolean, got ${shown(sandboxed)}`);
    const normalize = (payload: unknown): unknown => {
      // `length` counts the parameters before the first one with a default, and only undefined selects that default.
      if (handler.length === 0) return undefined;
      return payload === null && typeof target === 'string' ? null : {};
    };
    this.register(target, options, { handler, sandboxed, normalize });
  }

  addBatch(target: Target, batch: BatchHandler, options: BatchOptions): void {
    checkOptions(options, ['concurrency', 'periodic', 'maxSize', 'maxWait']);
    checkFunction(batch, 'handler');
    const { maxSize } = options;
    checkCount(maxSize, 'maxSize', 1, Math.min(this.settings.concurrency, options.concurrency ?? Infinity));
    const maxWait = toMillis(options.maxWait ?? 10, 'maxWait');
    if (maxWait < 0 || maxWait > 10_000) throw invalidField('maxWait', 'must be 0 to 10 s');
    const normalize = (payload: unknown): unknown => (typeof target === 'string' ? payload : {});
    this.register(target, options, { batch, maxSize, maxWait, normalize });
  }

  use(middleware: Middleware): void {
    checkFunction(middleware, 'middleware');
    this.middleware.push(middleware);
  }

  private register(
    target: Target,
    { concurrency, periodic = [] }: HandlerOptions,
    rest: Omit<Registered, 'type' | 'queue' | 'concurrency'>,
  ): void {
    const definition = typeof target === 'object' ? target : undefined;
    const type = definition?.type ?? (target as string);
    checkName(type, 'type');
    if (definition?.workflow) throw invalidField('type', `'${type}' is a graph; register the handlers of its steps`);
    if (this.handlers.has(type)) throw invalidField('type', `'${type}' already has a handler`);
    checkCount(concurrency, 'concurrency', 1, this.settings.concurrency);
    const { queues, codecs } = this.settings;
    const defaults = definition ?? { type, queue: queues?.length === 1 ? queues[0] : undefined };
    const schedules = [periodic].flat().map((each) => toSchedule(each, defaults, codecs));
    const names = [...this.schedules.keys(), ...schedules.map(([name]) => name)];
    const repeated = names.find((name, at) => names.indexOf(name) < at);
    if (repeated !== undefined)
      throw invalidField('periodic.name', `'${repeated}' is declared twice; give each its own name`);
    for (const [name, schedule] of schedules) this.schedules.set(name, schedule);
    this.handlers.set(type, { type, queue: definition?.queue, concurrency, ...rest });
  }
}

export function checkFunction(value: unknown, field: string): void {
  if (typeof value !== 'function') throw invalidField(field, `must be a function, got ${shown(value)}`);
}
