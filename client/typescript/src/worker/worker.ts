import { hostname } from 'node:os';
import { basename } from 'node:path';
import { Worker as Thread } from 'node:worker_threads';
import { checkOptions, invalidField, PenstockError, shown } from '../errors';
import { sessionCode } from '../gen/session_code';
import type { Codecs } from '../payload';
import { toEndpoints, type TlsOptions } from '../rpc/endpoint';
import { findToken, type TokenOptions, type TokenSource } from '../rpc/token';
import { toMillis, type Span } from '../span';
import { checkName } from '../task_spec';
import type { AnyTasks, PayloadOf, ResultOf, TaskMap } from '../task_types';
import { version } from '../version';
import { Claims } from './claims';
import {
  checkCount,
  type BatchHandler,
  type BatchOptions,
  type Handler,
  type HandlerFor,
  type HandlerOptions,
  type Middleware,
  type Registered,
} from './handlers';
import type { CoreOptions, SessionOptions, ToMain, ToThread } from './protocol';
import { Runner } from './runner';

/** Tasks that a worker holds at most, running and waiting, unless its concurrency is higher. */
const tasksMax = 1000;

export interface WorkerOptions extends TokenOptions {
  /** The broker's host:port, or those of a cluster's brokers. Default: `PENSTOCK_ENDPOINT`, or else 127.0.0.1:7420. */
  endpoint?: string | readonly string[];
  tls?: TlsOptions;
  /** The queues that tasks are taken from. They need not exist. */
  queues: readonly string[];
  /** Tasks that run at once. Default 10. */
  concurrency?: number;
  /** Shown to operators. Default: the program's name @ the machine's. */
  name?: string;
  /** What this worker is or has: tasks that ask for labels come only if all of theirs are here. */
  labels?: Readonly<Record<string, string>>;
  /** How long the broker waits for a silent worker before others get its tasks. It is renewed however long, and however busily, handlers run. Default 30 s. */
  lease?: Span;
  /** How long running handlers may take to end when the worker stops. Then they are cancelled, and their tasks handed back. Default 25 s. */
  drainGrace?: Span;
  /** Tasks to hold beyond those that run. Default: as many as the worker finishes in 10 ms. */
  prefetch?: number;
  /** Codecs of types of tasks that are neither JSON nor bytes. */
  codecs?: Codecs;
  /** Gets what an operator may want to know: a lost connection, a failed attempt. Default: `console.error`. */
  log?: (line: string) => void;
}

/**
 * Takes tasks from queues and runs a handler for each. A thread of its own talks to the broker, so that a handler which
 * keeps the event loop busy does not lose its task.
 */
export class Worker<Types extends TaskMap<Types> = AnyTasks> {
  private readonly handlers = new Map<string, Registered>();
  private readonly middleware: Middleware[] = [];
  private readonly options: WorkerOptions;
  /** Private to the language, so that `console.log` does not find it. */
  readonly #token: TokenSource | undefined;
  private thread: Thread | undefined;
  private over: Promise<void> | undefined;

  constructor(options: WorkerOptions) {
    checkOptions(options, [
      'endpoint',
      'tls',
      'token',
      'tokenFile',
      'queues',
      'concurrency',
      'name',
      'labels',
      'lease',
      'drainGrace',
      'prefetch',
      'codecs',
      'log',
    ]);
    const { queues } = options;
    if (!Array.isArray(queues) || queues.length === 0) {
      throw invalidField('queues', `must be an array of one name at least, is ${shown(queues)}`);
    }
    for (const queue of queues) checkName(queue, 'queues');
    checkCount(options.concurrency, 'concurrency', 10_000);
    toEndpoints(options.endpoint);
    this.#token = findToken(options);
    this.options = { ...options, token: undefined };
  }

  /** Registers the handler of a type. What it returns is the task's result; what it throws fails the attempt. */
  handle<Type extends keyof Types & string>(
    type: Type,
    handler: HandlerFor<Types, Type>,
    options: HandlerOptions = {},
  ): this {
    return this.register({ type, options, handler: handler as Handler });
  }

  /** Registers a handler that gets several tasks of a type at once. */
  handleBatch<Type extends keyof Types & string>(
    type: Type,
    handler: BatchHandler<PayloadOf<Types, Type>, ResultOf<Types, Type>, Types>,
    options: BatchOptions = {},
  ): this {
    const room = Math.min(this.concurrency, options.concurrency ?? Infinity);
    checkCount(options.maxSize, 'maxSize', room);
    const wait = toMillis(options.maxWait ?? 10, 'maxWait');
    if (wait < 0 || wait > 10_000) throw invalidField('maxWait', 'must be 0 to 10 s');
    return this.register({
      type,
      options: { ...options, maxSize: options.maxSize ?? room, maxWait: wait },
      batch: handler as BatchHandler,
    });
  }

  /** Wraps all handlers, the first middleware outermost. */
  use(middleware: Middleware<Types>): this {
    this.middleware.push(middleware as Middleware);
    return this;
  }

  /**
   * Runs until SIGTERM or SIGINT comes, `stop` is called, or an operator drains the worker: then it takes no more tasks
   * and finishes those that run. A second signal ends the process. Rejects if the broker refuses the worker.
   */
  async run(): Promise<void> {
    const signals = ['SIGTERM', 'SIGINT'] as const;
    let told = false;
    const onSignal = (signal: NodeJS.Signals): void => {
      if (told) process.exit(signal === 'SIGINT' ? 130 : 143);
      told = true;
      void this.stop();
    };
    for (const signal of signals) process.on(signal, onSignal);
    try {
      this.start();
      await this.over;
    } finally {
      for (const signal of signals) process.off(signal, onSignal);
    }
  }

  /** Begins to take tasks, and returns at once. `stopped` tells the end. */
  start(): void {
    if (this.over !== undefined) throw new PenstockError('FAILED_PRECONDITION', 'the worker was started already');
    if (this.handlers.size === 0) {
      throw new PenstockError('FAILED_PRECONDITION', 'the worker has no handlers; register them with handle()');
    }
    this.over = this.runThread();
    // Whoever waits for it is told.
    this.over.catch(() => undefined);
  }

  /** Resolves when the worker has ended; rejects if it could not go on. */
  get stopped(): Promise<void> {
    return this.over ?? Promise.resolve();
  }

  /** Takes no more tasks, and resolves when those that run are finished and the broker knows; also if it failed before. */
  async stop(): Promise<void> {
    this.post({ kind: 'stop' });
    await this.over?.catch(() => undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  private get concurrency(): number {
    return this.options.concurrency ?? 10;
  }

  private register(registered: Registered): this {
    const { type, options } = registered;
    if (this.over !== undefined) {
      throw new PenstockError('FAILED_PRECONDITION', 'handlers are registered before the worker starts');
    }
    checkName(type, 'type');
    if (this.handlers.has(type)) throw invalidField('type', `'${type}' has a handler already`);
    if (typeof (registered.handler ?? registered.batch) !== 'function') {
      throw invalidField('handler', `must be a function, is ${shown(registered.handler ?? registered.batch)}`);
    }
    checkCount(options.concurrency, 'concurrency', this.concurrency);
    this.handlers.set(type, registered);
    return this;
  }

  private post(message: ToThread, move?: ArrayBuffer[]): void {
    this.thread?.postMessage(message, move);
  }

  private runThread(): Promise<void> {
    const log = this.options.log ?? ((line: string): void => console.error(`penstock: ${line}`));
    const core = this.coreOptions();
    const claims = Claims.make(2 * (core.concurrency + core.prefetchMost));
    const runner = new Runner({
      concurrency: core.concurrency,
      handlers: this.handlers,
      middleware: this.middleware,
      codecs: this.options.codecs,
      claims,
      post: (message, move) => this.post(message, move),
      log,
    });
    const workerData: SessionOptions = {
      endpoints: toEndpoints(this.options.endpoint),
      tls: this.options.tls,
      token: this.#token,
      hello: this.hello(core),
      core,
      drainGrace: toMillis(this.options.drainGrace ?? 25_000, 'drainGrace'),
      claims: claims.memory,
    };
    // Without the program's own options and preloaded modules, which are not meant for it.
    const thread = new Thread(sessionCode, { eval: true, workerData, env: {}, execArgv: [], name: 'penstock' });
    this.thread = thread;
    return new Promise((resolve, reject) => {
      const end = (error?: Error): void => {
        this.thread = undefined;
        if (error === undefined) return resolve();
        reject(error);
        log(error.message); // nobody may be waiting for a worker in the background
      };
      thread.on('message', (message: ToMain) => {
        if (message.kind === 'tasks') runner.onTasks(message);
        else if (message.kind === 'begin') runner.onBegin(message.count);
        else if (message.kind === 'takenBack') runner.onTakenBack();
        else if (message.kind === 'cancel') runner.onCancel(message.index, message.reason);
        else if (message.kind === 'connected') runner.limits = message.limits;
        else if (message.kind === 'disconnected') log(`${message.reason}; connecting again`);
        else if (message.kind === 'notice') log(message.text);
        else if (message.kind === 'draining') log('an operator drains this worker');
        else end(message.error && new PenstockError(message.error.code, message.error.message, message.error));
      });
      thread.on('error', (error) =>
        end(new PenstockError('INTERNAL', `the worker's thread failed: ${error.message}`, { cause: error })),
      );
      thread.on('exit', () => end());
    });
  }

  private coreOptions(): CoreOptions {
    const { concurrency } = this;
    const room = Math.max(0, tasksMax - concurrency);
    const types = [...this.handlers.values()];
    const limited = types.filter(({ options }) => options.concurrency !== undefined);
    const batches = types.filter(({ batch }) => batch !== undefined);
    const { prefetch } = this.options;
    return {
      concurrency,
      prefetch: Math.min(prefetch ?? 0, room),
      prefetchMost: Math.min(prefetch ?? room, room),
      lease: toMillis(this.options.lease ?? 30_000, 'lease'),
      reconnect: { min: 100, max: 10_000 },
      typeLimits: Object.fromEntries(limited.map(({ type, options }) => [type, options.concurrency!])),
      batchWaits: Object.fromEntries(batches.map(({ type, options }) => [type, options.maxWait as number])),
    };
  }

  private hello(core: CoreOptions): SessionOptions['hello'] {
    const program = basename(process.argv[1] ?? 'node');
    return {
      workerName: this.options.name ?? `${program}@${hostname()}`,
      queues: [...this.options.queues],
      types: [...this.handlers.values()].map(({ type, options }) => ({ type, maxConcurrency: options.concurrency })),
      concurrency: core.concurrency,
      lease: core.lease,
      host: hostname(),
      pid: process.pid,
      version: `typescript ${version}`,
      labels: this.options.labels,
      // Fewer messages; nothing waits for them until the end.
      lateAcknowledgements: true,
    };
  }
}
