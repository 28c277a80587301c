// One run of a worker: starts its parts, passes messages between them, and stops them in order.
import { once } from 'node:events';
import { hostname } from 'node:os';
import { MessageChannel, Worker as Thread } from 'node:worker_threads';
import { Client } from '../client';
import { PenstockError } from '../errors';
import { fileMethods } from '../files/calls';
import { outputServiceEmit, throttleServiceReportCost } from '../gen/messages';
import { sessionCode } from '../gen/session_code';
import { OutputSender } from '../output/sender';
import { Token } from '../rpc/token';
import { SandboxPool } from '../sandbox/pool';
import { StepConnection } from '../steps/connection';
import { settlesWithin } from '../timers';
import { version } from '../version';
import { Claims, clockOrigin } from './claims';
import { reportError, toError } from './error_report';
import { Executor } from './executor';
import { supplyProbes, type WorkerHealth } from './health';
import { Metrics } from './metrics';
import { unpackTasks } from './packing';
import { upsertSchedule } from './periodic';
import type { ProbeData, ProbeOptions } from './probe_server';
import type { CoreOptions, SessionOptions, ToMain, ToThread } from './protocol';
import type { Registry } from './registry';
import { Reporter } from './reporter';
import { Runner } from './runner';
import type { Settings } from './settings';

/** Tasks that a worker holds at most, running and waiting, unless its concurrency is higher. */
const tasksMax = 1000;
const hooksTimeout = 10_000;

export class Lifecycle {
  readonly metrics: Metrics;
  private state: WorkerHealth['state'] = 'starting';
  private connected = false;
  private failure: PenstockError | undefined;
  private thread: Thread | undefined;
  private sessionEnded: Promise<void> | undefined;
  private scheduling: Promise<void> | undefined;
  private steps: StepConnection | undefined;
  private readonly stopping = new AbortController();
  private readonly ended = new AbortController();
  private readonly session: SessionOptions;
  private readonly token: Token | undefined;
  private readonly pool: SandboxPool;
  private readonly reporter: Reporter;
  private readonly runner: Runner;

  constructor(
    private readonly settings: Settings,
    private readonly registry: Registry,
    ownsProcess: boolean,
  ) {
    const { endpoints, tls, token, drainGrace, logger, maxStuck } = settings;
    const core = this.coreOptions();
    const claims = Claims.make(2 * (core.concurrency + core.prefetchMost) + maxStuck);
    const hello = this.hello(core);
    this.metrics = new Metrics(settings.concurrency, registry.handlers.keys());
    this.token =
      token &&
      new Token(token, undefined, {
        renewed: (value) => this.post({ kind: 'token', token: value }),
        failed: (reason) => logger.warn({ reason }, `${reason}; retrying in the background`),
      });
    this.session = {
      endpoints,
      tls,
      token: token && { ...token, request: undefined },
      asksForToken: token?.request !== undefined,
      drainGrace,
      hello,
      core,
      claims: claims.memory,
      completions: this.metrics.completions.memory,
      clockOrigin: clockOrigin(),
      exitWhenBlocked: ownsProcess,
    };
    const executor = new Executor(registry, settings.codecs);
    this.pool = new SandboxPool(settings.sandbox, logger);
    this.reporter = new Reporter(logger, settings.options.logger !== undefined, registry.hooks, executor);
    const connection = (): StepConnection => (this.steps ??= new StepConnection(settings, this.token));
    const output = new OutputSender(
      (request) => connection().call(outputServiceEmit, request, this.ended.signal),
      () => this.runner.limits,
    );
    this.runner = new Runner({
      concurrency: settings.concurrency,
      maxStuck,
      codecs: settings.codecs,
      handlers: registry.handlers,
      executor,
      pool: this.pool,
      reporter: this.reporter,
      metrics: this.metrics,
      steps: { send: (request, signal) => connection().send(request, signal) },
      reports: {
        emit: (batch) => output.send(batch),
        reportCost: (request) => connection().call(throttleServiceReportCost, request, this.ended.signal),
      },
      files: (method, request, signal) => connection().call(fileMethods[method], request, signal),
      enqueueMiddleware: settings.enqueueMiddleware,
      logger,
      claims,
      post: (message, move) => this.post(message, move),
      onTooManyStuck: (problem) => {
        const message = `${problem}, so the worker stops; restart its process`;
        this.fail(new PenstockError('RESOURCE_EXHAUSTED', message, { limit: 'maxStuck' }));
      },
    });
  }

  get health(): WorkerHealth {
    const { running, stuck } = this.runner;
    return { state: this.failure ? 'failed' : this.state, connected: this.connected, running, stuck };
  }

  /** Settles when the worker has stopped. An error is also logged, because nobody may be waiting for it. */
  async run(): Promise<void> {
    const { logger } = this.settings;
    const { hasSandboxed } = this.registry;
    this.logBanner();
    await this.step('cannot listen on healthAddress', () => this.serveProbes());
    const probeThread = this.thread;
    if (await this.runStartHooks()) {
      if (hasSandboxed) await this.step('cannot start a sandbox process', () => this.pool.start(this.registry));
      if (this.state === 'starting') await this.step("the worker's thread failed", () => this.runSession());
      this.state = 'draining';
      this.thread = undefined;
      this.connected = false;
      this.ended.abort();
      this.runner.close();
      this.steps?.close();
      await this.pool.close();
      await this.reporter.drain(hooksTimeout);
      await this.runStopHooks();
    }
    await probeThread?.terminate();
    this.state = 'stopped';
    if (this.failure) throw this.failure;
    logger.info({}, 'the worker has stopped');
  }

  stop(): void {
    const { running } = this.runner;
    if (this.state === 'running') this.settings.logger.info({ running }, `draining; running tasks: ${running}`);
    if (this.state !== 'stopped') this.state = 'draining';
    this.stopping.abort();
    this.post({ kind: 'stop' });
    this.runner.drain();
  }

  /** Makes `stop` skip its waits for handlers and for the broker. */
  interrupt(): void {
    this.post({ kind: 'interrupt' });
  }

  /** False: they failed, or the worker stops without them. */
  private async runStartHooks(): Promise<boolean> {
    const { signal } = this.stopping;
    const started = this.step('a start hook failed', () => this.registry.hooks.start());
    if (!signal.aborted) await Promise.race([started, once(signal, 'abort')]);
    if (await settlesWithin(started, hooksTimeout)) return started;
    this.settings.logger.warn({}, 'a start hook has not returned; stopping without it');
    void started.then((succeeded) => (succeeded ? this.runStopHooks() : undefined));
    return false;
  }

  /** The wait is bounded because closing a pool, for example, hangs while a stuck handler holds a connection. */
  private async runStopHooks(): Promise<void> {
    const { logger } = this.settings;
    const onError = (error: unknown): void => logger.error({ err: toError(reportError(error)) }, 'a stop hook threw');
    if (await settlesWithin(this.registry.hooks.stop(onError), hooksTimeout)) return;
    logger.warn({}, 'a stop hook has not returned; stopping without it');
  }

  /** False: this step or an earlier one has failed. */
  private async step(problem: string, run: () => Promise<void>): Promise<boolean> {
    try {
      if (!this.failure) await run();
    } catch (cause) {
      this.fail(new PenstockError('FAILED_PRECONDITION', `${problem}: ${reportError(cause).message}`, { cause }));
    }
    return !this.failure;
  }

  private fail(error: PenstockError): void {
    if (this.failure) return;
    this.failure = error;
    const fields = error.cause === undefined ? {} : { err: toError(reportError(error.cause)) };
    this.settings.logger.error({ code: error.code, ...fields }, error.message);
    this.stop();
  }

  private post(message: ToThread | string, move?: ArrayBuffer[]): void {
    this.thread?.postMessage(message, move);
  }

  private logBanner(): void {
    const { name, concurrency, endpoints, logger } = this.settings;
    const endpoint = endpoints.map(({ text }) => text).join(',');
    const fields = {
      worker: name,
      endpoint,
      queues: this.queues,
      concurrency,
      types: [...this.registry.handlers.keys()],
    };
    const text = Object.entries(fields).map(([key, value]) => `${key}=${String(value)}`);
    logger.info(fields, `starting Penstock ${version}: ${text.join(' ')}`);
    const unserved = this.registry.queues.filter((queue) => !this.queues.includes(queue));
    if (unserved.length > 0) {
      logger.warn(
        { queues: unserved },
        `this worker has handlers for queues that it takes no tasks from: ${unserved.join(', ')}`,
      );
    }
  }

  private async serveProbes(): Promise<void> {
    const { healthAddress: address, logger } = this.settings;
    if (address === undefined) return;
    const { port1, port2 } = new MessageChannel();
    const read = (): ProbeData => ({ health: this.health, metrics: this.metrics.text(this.health) });
    this.sessionEnded = this.startThread({ address, main: port2 });
    await Promise.race([supplyProbes(port1, read, logger), this.sessionEnded]);
  }

  private runSession(): Promise<void> {
    this.sessionEnded ??= this.startThread();
    this.state = 'running';
    this.post({ kind: 'start' });
    return this.sessionEnded;
  }

  /** Resolves when the session has ended. A thread that serves probes outlives it. */
  private startThread(probes?: ProbeOptions): Promise<void> {
    // Without the program's own options and preloaded modules, which are not meant for it.
    const thread = new Thread(sessionCode, {
      eval: true,
      workerData: { ...this.session, probes },
      transferList: probes ? [probes.main] : [],
      env: {},
      execArgv: [],
      name: 'penstock',
    });
    this.thread = thread;
    return new Promise((resolve, reject) => {
      thread.on('error', reject).on('exit', () => resolve());
      thread.on('message', (message: ToMain | string) => {
        if (typeof message === 'string') return this.runner.onTasks(unpackTasks(message));
        if (message.kind !== 'ended') return this.onMessage(message);
        if (message.error) this.fail(new PenstockError(message.error.code, message.error.message, message.error));
        resolve();
      });
    });
  }

  private onMessage(message: ToMain): void {
    const { runner } = this;
    const { logger } = this.settings;
    switch (message.kind) {
      case 'tasks':
        return runner.onTasks(message);
      case 'begin':
        return runner.onBegin(message.count);
      case 'confirmed':
        return runner.onConfirmed(message.indexes);
      case 'takenBack':
        return runner.onTakenBack();
      case 'cancel':
        return runner.onCancel(message.index, message.reason);
      case 'death':
        return this.reporter.onDeath(message.id, message.confirmed);
      case 'deadTask':
        return runner.onDeadTask(message.bytes);
      case 'invalid':
        return this.reporter.onInvalid(message);
      case 'refused':
        return this.reporter.onRefused(message);
      case 'needsToken':
        return void this.supplyToken(message.rejected);
      case 'settled':
        return this.reporter.onSettled(message.sequence);
      case 'ping':
        return this.post({ kind: 'pong' });
      case 'connected':
        runner.limits = message.limits;
        this.scheduling ??= this.upsertSchedules().catch((error: unknown) => this.fail(error as PenstockError));
        if (this.connected) return;
        this.connected = true;
        this.metrics.connections++;
        return logger.info({ broker: message.broker }, 'connected to the broker');
      case 'disconnected':
        this.connected = false;
        return logger.warn({ broker: message.broker, reason: message.reason }, `${message.reason}; reconnecting`);
      case 'tokenExpired':
        this.connected = false;
        return;
      case 'rejected':
        this.connected = false;
        return logger.error({ broker: message.broker, reason: message.reason }, `${message.reason}; retrying`);
      case 'notice':
        return logger.warn(message.fields ?? {}, message.text);
      case 'draining':
        this.state = 'draining';
        runner.drain();
        return logger.warn({}, 'an operator is draining this worker');
    }
  }

  /** The session's thread never waits for a later token, so neither a slow function nor a busy handler delays it. */
  private async supplyToken(rejected: string | undefined): Promise<void> {
    const tokens = this.token!.function!;
    if (rejected !== undefined) return tokens.replace(rejected);
    try {
      await tokens.renew();
      tokens.keepFresh(this.ended.signal);
    } catch (error) {
      this.post({ kind: 'noToken', problem: (error as PenstockError).message });
    }
  }

  private async upsertSchedules(): Promise<void> {
    if (this.registry.schedules.size === 0) return;
    const { endpoints, options, logger } = this.settings;
    const { tls, token, tokenFile, codecs } = options;
    const client = new Client({ endpoint: endpoints.map(({ text }) => text), tls, token, tokenFile, codecs });
    try {
      for (const [name, schedule] of this.registry.schedules)
        await upsertSchedule(client, name, schedule, logger, this.ended.signal);
      this.post({ kind: 'scheduled' });
    } finally {
      await client.close();
    }
  }

  private get queues(): readonly string[] {
    return this.settings.queues ?? this.registry.queues;
  }

  private coreOptions(): CoreOptions {
    const { concurrency, prefetch, lease } = this.settings;
    const room = Math.max(0, tasksMax - concurrency);
    const types = [...this.registry.handlers.values()];
    const limited = types.filter((each) => each.concurrency !== undefined);
    const batches = types.filter(({ batch }) => batch !== undefined);
    return {
      concurrency,
      prefetch: Math.min(prefetch ?? 0, room),
      prefetchMost: Math.min(prefetch ?? room, room),
      lease,
      confirmDeaths: this.registry.hooks.lists.dead.length > 0,
      reportInvalid: this.registry.hooks.observesFailures,
      reconnect: { min: 100, max: 10_000 },
      typeLimits: new Map(limited.map((each) => [each.type, Math.min(each.concurrency!, concurrency)])),
      batchWaits: new Map(batches.map(({ type, maxWait }) => [type, maxWait!])),
    };
  }

  private hello({ concurrency, lease, typeLimits }: CoreOptions): SessionOptions['hello'] {
    return {
      workerName: this.settings.name,
      queues: [...this.queues],
      types: [...this.registry.handlers.keys()].map((type) => ({
        type,
        maxConcurrency: typeLimits.get(type),
        deadHook: this.registry.hooks.lists.dead.length > 0,
      })),
      concurrency,
      lease,
      host: hostname(),
      pid: process.pid,
      version: `typescript ${version}`,
      labels: this.settings.labels,
      release: this.settings.release,
      retiring: this.settings.retiring,
      // Fewer messages. The session flushes an acknowledgement that something waits for.
      lateAcknowledgements: true,
      durableSteps: true,
      declaredSchedules: { names: [...this.registry.schedules.keys()] },
    };
  }
}
