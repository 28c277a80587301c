import { fileURLToPath } from 'node:url';
import { invalidField, PenstockError } from '../errors';
import { brand } from '../identity';
import { serveSandbox } from '../sandbox/serve';
import type { TaskArguments, TaskDefinition } from '../task_definition';
import { checkName } from '../task_spec';
import type { AnyTasks, Given, PayloadOf, ResultOf, TaskMap } from '../task_types';
import { deadEventType, toDeadEvent, type DeadEvent } from './dead_events';
import type { BatchHandler, BatchOptions, Handler, HandlerFor, HandlerOptions, Middleware } from './handlers';
import type { WorkerHealth } from './health';
import type { WorkerHooks } from './hooks';
import { importingName, launcherName, type CommandSettings, type Launcher } from './launch';
import { Lifecycle } from './lifecycle';
import { Metrics } from './metrics';
import type { WorkerOptions } from './options';
import { checkFunction, Registry, type Target } from './registry';
import { defaultName, toSettings, type Settings } from './settings';
import { onShutdownSignals } from './signals';

/**
 * Takes tasks from queues and runs a handler for each. A thread of its own talks to the broker, so that a handler which
 * keeps the event loop busy does not lose its task.
 */
export class Worker<Types extends TaskMap<Types> = AnyTasks> {
  static {
    brand(this, 'Worker');
  }

  /** Private to the language, so that `console.log` does not find the token. */
  #settings: Settings;
  readonly #registry: Registry;
  #lifecycle: Lifecycle | undefined;
  private ownsProcess = false;
  private stopRequested = false;
  private over: Promise<void> | undefined;

  constructor(options: WorkerOptions = {}) {
    this.#settings = toSettings(options);
    this.#registry = new Registry(this.#settings);
    const launcher: Launcher = {
      configure: (command) => this.configure(command),
      serveSandbox: () => serveSandbox(this.#registry, this.#settings),
    };
    Object.defineProperty(this, Symbol.for(launcherName), { value: launcher });
  }

  /** Registers the handler of a defined task. What it returns is the task's result; what it throws fails the attempt. */
  handle<Payload extends TaskArguments, Result>(
    definition: TaskDefinition<Payload, Result>,
    handler: Handler<Given<Payload>, Given<Result>, Types>,
    options?: HandlerOptions<Given<Payload>>,
  ): this;
  /** Registers the handler of a type that has no definition. */
  handle<Type extends keyof Types & string>(
    type: Type,
    handler: HandlerFor<Types, Type>,
    options?: HandlerOptions,
  ): this;
  handle(target: Target, handler: unknown, options: object = {}): this {
    this.beforeStart('handlers').add(target, handler as Handler, options);
    return this;
  }

  /** Registers a handler that gets several tasks of a type at once. */
  handleBatch<Payload extends TaskArguments, Result>(
    definition: TaskDefinition<Payload, Result>,
    handler: BatchHandler<Given<Payload>, Given<Result>, Types>,
    options?: BatchOptions<Given<Payload>>,
  ): this;
  handleBatch<Type extends keyof Types & string>(
    type: Type,
    handler: BatchHandler<PayloadOf<Types, Type>, ResultOf<Types, Type>, Types>,
    options?: BatchOptions,
  ): this;
  handleBatch(target: Target, handler: unknown, options: object = {}): this {
    this.beforeStart('handlers').addBatch(target, handler as BatchHandler, options);
    return this;
  }

  /** Handles the `dead` events in an event queue. Unlike the `dead` hook, it sees every dead task, at least once. */
  handleDeadEvents(queue: string, handler: Handler<DeadEvent, unknown, Types>): this {
    checkName(queue, 'queue');
    checkFunction(handler, 'handler');
    if (this.#settings.queues?.includes(queue) === false)
      throw invalidField('queue', `add '${queue}' to the worker's option queues`);
    const handle: Handler = async (payload, task) => {
      await handler(toDeadEvent(payload), task);
    };
    this.beforeStart('handlers').add({ queue, type: deadEventType, options: {} }, handle, {});
    return this;
  }

  /** Wraps all handlers, the first middleware outermost. */
  use(middleware: Middleware<Types>): this {
    this.#registry.use(middleware);
    return this;
  }

  /** Registers a hook. */
  on<Event extends keyof WorkerHooks>(event: Event, hook: WorkerHooks[Event]): this {
    this.beforeStart('hooks').hooks.add(event, hook);
    return this;
  }

  get health(): WorkerHealth {
    return (
      this.#lifecycle?.health ?? {
        state: this.stopRequested ? 'stopped' : 'created',
        connected: false,
        running: 0,
        stuck: 0,
      }
    );
  }

  /** Returns the worker's metrics in the Prometheus text format. */
  metrics(): string {
    return (this.#lifecycle?.metrics ?? new Metrics(this.#settings.concurrency, [])).text(this.health);
  }

  /**
   * Runs until SIGTERM or SIGINT comes, `stop` is called, or an operator drains the worker: then it takes no more tasks
   * and finishes those that run. Rejects if the worker cannot continue. A second signal aborts the handlers and rejects
   * with `CANCELLED` without waiting for them.
   */
  async run(): Promise<void> {
    const { promise: interrupted, reject: interrupt } = Promise.withResolvers<never>();
    const removeListeners = onShutdownSignals(
      () => void this.stop(),
      (signal) => {
        if (this.ownsProcess) process.exit(signal === 'SIGINT' ? 130 : 143);
        this.#lifecycle?.interrupt();
        interrupt(new PenstockError('CANCELLED', 'a second signal interrupted the graceful shutdown'));
      },
    );
    try {
      this.start();
      await Promise.race([this.over, interrupted]);
    } finally {
      removeListeners();
    }
  }

  /** Begins to take tasks, and returns at once. `stopped` tells the end. */
  start(): void {
    this.checkStartable();
    if (this.stopRequested) {
      this.over = Promise.resolve();
      return;
    }
    this.#lifecycle = new Lifecycle(this.#settings, this.#registry, this.ownsProcess);
    this.over = this.#lifecycle.run();
    // Whoever waits for it is told.
    this.over.catch(() => undefined);
  }

  /** Resolves when the worker has ended; rejects if it could not go on. */
  get stopped(): Promise<void> {
    return this.over ?? Promise.resolve();
  }

  /**
   * Takes no more tasks, and resolves when those that run are finished and the broker knows; also if it failed before.
   * A worker that has not started yet will take no task.
   */
  async stop(): Promise<void> {
    this.stopRequested = true;
    this.#lifecycle?.stop();
    await this.over?.catch(() => undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  /**
   * For TestQueue.
   * @internal
   */
  parts(): { registry: Registry; settings: Settings } {
    return { registry: this.#registry, settings: this.#settings };
  }

  private beforeStart(what: string): Registry {
    if (this.over === undefined) return this.#registry;
    throw new PenstockError('FAILED_PRECONDITION', `${what} must be registered before the worker starts`);
  }

  private configure({ module, overrides, logger }: CommandSettings): void {
    const { options } = this.#settings;
    this.#settings = toSettings({
      ...options,
      ...overrides,
      name: options.name ?? defaultName(fileURLToPath(module)),
      logger: options.log ? undefined : (options.logger ?? logger),
      sandbox: { ...options.sandbox, module: options.sandbox?.module ?? module },
    });
    this.ownsProcess = true;
    this.checkStartable();
  }

  private checkStartable(): void {
    if (Symbol.for(importingName) in globalThis) {
      const problem = 'a module for penstock-node or sandbox.module must export its worker without starting it';
      throw new PenstockError('FAILED_PRECONDITION', `${problem}; move start() or run() to another module`);
    }
    if (this.over !== undefined) throw new PenstockError('FAILED_PRECONDITION', 'the worker has already been started');
    const { handlers, hasSandboxed } = this.#registry;
    if (handlers.size === 0) {
      throw new PenstockError('FAILED_PRECONDITION', 'the worker has no handlers; register them with handle()');
    }
    const withoutQueue = [...handlers.values()].find(({ queue }) => queue === undefined);
    if (withoutQueue !== undefined && this.#settings.queues === undefined) {
      throw invalidField('queues', `is required, because the handler of '${withoutQueue.type}' has no task definition`);
    }
    if (hasSandboxed && this.#settings.sandbox.module === undefined) {
      throw invalidField(
        'sandbox.module',
        'is required for sandboxed handlers; name the module that exports this worker, such as import.meta.url',
      );
    }
  }
}
