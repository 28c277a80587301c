// Runs handlers on the main thread: takes tasks that the session's thread has got, and tells it what became of them.
import type { EnqueueMiddleware } from '../enqueue_middleware';
import type { FileCalls } from '../files/calls';
import { decodeDeadTask, decodeDelivery, type Delivery } from '../gen/messages';
import type { Codecs } from '../payload';
import type { SandboxPool } from '../sandbox/pool';
import { clearTimeout, nextTick, performance, setImmediate, setTimeout, settlesWithin } from '../timers';
import { Reader, Writer } from '../wire';
import type { Claims } from './claims';
import { toError } from './error_report';
import type { Executor, Settle } from './executor';
import type { Logger } from './logger';
import { outcomeOfTag, type CountedOutcome, type Metrics } from './metrics';
import { timeoutVerdict, writeOutcome, type Verdict } from './outcome_bytes';
import { Release, type CancelReason } from './outcomes';
import { postTurn, type Post } from './packing';
import {
  defaultLimits,
  outcomeDone,
  outcomeInterrupted,
  outcomeOther,
  type ContextLinks,
  type ReportLinks,
  type StepLinks,
  type ToMain,
  type ToThread,
} from './protocol';
import { batchSize, type Registered } from './registry';
import type { Reporter } from './reporter';
import { TaskContext } from './task_context';

/** After so many milliseconds of beginning handlers everything else gets its turn. */
const turnTime = 5;
/** A handler has this long after its run timeout to react to its signal. Then it counts as stuck. */
const stuckGrace = 1000;

/** A handler whose attempt has timed out or lost its lease. */
interface Abandoned {
  timer: NodeJS.Timeout | undefined;
  stuck: boolean;
}

interface Waiting {
  delivery: Delivery;
  index: number;
}

/** Tasks of a type that wait for company. */
interface Gathering {
  tasks: Waiting[];
  timer: NodeJS.Timeout | undefined;
  due: boolean;
}

export interface RunnerOptions {
  concurrency: number;
  handlers: ReadonlyMap<string, Registered>;
  maxStuck: number;
  executor: Executor;
  pool: SandboxPool;
  reporter: Reporter;
  metrics: Metrics;
  codecs: Codecs | undefined;
  steps: StepLinks;
  reports: ReportLinks;
  files: FileCalls;
  enqueueMiddleware: readonly EnqueueMiddleware[] | undefined;
  logger: Logger;
  claims: Claims;
  post: Post<ToThread>;
  onTooManyStuck: (problem: string) => void;
}

export class Runner {
  /** Slots in use. */
  running = 0;
  stuck = 0;
  private readonly stuckByType = new Map<string, number>();
  private slots: number;
  private closed = false;
  private readonly abandoned = new Map<TaskContext, Abandoned>();
  /** Last attempts that wait until the broker has recorded their start, by their place in Claims. */
  private readonly unconfirmed = new Map<number, () => void>();
  private startsToTell = false;
  private readonly links: ContextLinks;
  private queue: Waiting[] = [];
  private queueHead = 0;
  private readonly gathering = new Map<string, Gathering>();
  private readonly contexts: (TaskContext | undefined)[] = [];
  /** When each handler was called, by its place in Claims. */
  private readonly callTimes: Float64Array;
  private ended: number[] = [];
  private nextSequence = 0;
  private dropped: number[] = [];
  private writer = new Writer(1024);
  private turnDue = false;
  /** Handlers that begin once the broker was told: those of this turn, and those of turns before. */
  private toBegin: (() => void)[] = [];
  private readonly told: (() => void)[][] = [];

  constructor(private readonly options: RunnerOptions) {
    this.slots = options.concurrency;
    this.callTimes = new Float64Array(options.claims.size);
    const { post: tell, codecs, steps, reports, files, enqueueMiddleware, logger } = options;
    this.links = {
      tell,
      limits: defaultLimits,
      codecs,
      steps,
      reports,
      files,
      enqueueMiddleware,
      logger,
      draining: false,
    };
  }

  get limits(): ContextLinks['limits'] {
    return this.links.limits;
  }

  set limits(limits: ContextLinks['limits']) {
    this.links.limits = limits;
  }

  private get isIdle(): boolean {
    return this.running === 0 && this.queueHead === this.queue.length && this.gathering.size === 0;
  }

  onTasks({ bytes, at }: Extract<ToMain, { kind: 'tasks' }>): void {
    const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let i = 0; i < at.length; i += 3) {
      const waiting = { index: at[i]!, delivery: decodeDelivery(new Reader(buffer, at[i + 1]), at[i + 2]!) };
      const registered = this.options.handlers.get(waiting.delivery.spec!.type)!;
      if (registered.batch === undefined) this.queue.push(waiting);
      else this.gather(registered, waiting);
    }
    this.turn();
  }

  onDeadTask(bytes: Uint8Array): void {
    const dead = decodeDeadTask(new Reader(Buffer.from(bytes)), bytes.length);
    const task = new TaskContext(dead.task!, -1, this.links);
    task.end();
    this.options.reporter.onDeadTask(task, dead.error!);
  }

  onCancel(index: number, reason: CancelReason): void {
    const task = this.contexts[index];
    if (task === undefined) return;
    task.cancel(reason);
    if (reason === 'timeout' || reason === 'lease_lost') this.abandon(task, reason);
    // If its handler has not started, it ends now without it.
    this.onConfirmed([index]);
  }

  onConfirmed(indexes: readonly number[]): void {
    for (const index of indexes) {
      const proceed = this.unconfirmed.get(index);
      this.unconfirmed.delete(index);
      proceed?.();
    }
  }

  /** Makes durable handlers leave between two steps. */
  drain(): void {
    this.links.draining = true;
    this.options.pool.drain();
  }

  /** The session has ended. */
  close(): void {
    this.slots = 0;
    for (const task of this.contexts) {
      if (task === undefined || this.abandoned.has(task)) continue;
      this.count(task, 'released');
      if (!this.unconfirmed.has(task.index)) this.options.reporter.onInterrupted(task);
    }
    this.closed = true;
    for (const task of this.contexts) {
      task?.cancel('shutdown');
      task?.output?.discard();
    }
    for (const { timer } of [...this.abandoned.values(), ...this.gathering.values()]) clearTimeout(timer);
  }

  /** Gives back the places of tasks that were taken back, whose turn would never come. */
  onTakenBack(): void {
    const taken = ({ index }: Waiting): boolean => {
      const gone = this.options.claims.isTakenBack(index);
      if (gone) this.dropped.push(index);
      return gone;
    };
    this.queue = this.queue.slice(this.queueHead).filter((waiting) => !taken(waiting));
    this.queueHead = 0;
    for (const gathering of this.gathering.values()) {
      gathering.tasks = gathering.tasks.filter((waiting) => !taken(waiting));
    }
    this.turn();
  }

  /** Tells what has ended, and begins what there is room for. */
  private turn(): void {
    this.turnDue = false;
    this.flush();
    if (this.queue.length === 0 && this.gathering.size === 0) return;
    const begin = performance.now();
    this.startBatches();
    let time = this.gathering.size === 0 ? begin : performance.now();
    while (this.running < this.slots && this.queueHead < this.queue.length) {
      const task = this.start(this.queue[this.queueHead++]!, time);
      if (task !== undefined) {
        if (task.isLastAttempt || this.options.claims.wantsStarts) this.begin([task], () => this.run(task));
        else this.run(task, time);
      }
      time = performance.now();
      if (time - begin > turnTime) {
        this.turnDue = true;
        setImmediate(() => this.turn());
        break;
      }
    }
    if (this.queueHead === this.queue.length) {
      this.queue = [];
      this.queueHead = 0;
    }
    if (this.startsToTell) {
      this.startsToTell = false;
      this.told.push(this.toBegin);
      this.toBegin = [];
      this.options.post({ kind: 'started' });
    }
  }

  /** The broker knows of handlers that are about to begin. */
  onBegin(count: number): void {
    for (const begin of this.told.splice(0, count).flat()) begin();
  }

  /**
   * Begins a handler: at once while runs are short. Otherwise the broker hears of it first, for a task that ends the
   * process each time must be noticed. A last attempt even waits for the broker's acknowledgement, so it starts only once.
   */
  private begin(tasks: readonly TaskContext[], run: () => void): void {
    const last = tasks.filter((task) => task.isLastAttempt);
    let missing = last.length;
    if (missing === 0 && !this.options.claims.wantsStarts) return run();
    this.startsToTell = true;
    if (missing === 0) this.toBegin.push(run);
    for (const task of last) {
      this.unconfirmed.set(task.index, () => {
        task.restartClock();
        if (--missing === 0) run();
      });
    }
  }

  private flush(): void {
    if (this.ended.length === 0 && this.dropped.length === 0) return;
    const { ended, dropped, writer } = this;
    this.ended = [];
    this.dropped = [];
    postTurn(this.options.post, writer.buffer, writer.pos, ended, dropped);
    writer.pos = 0;
  }

  /** Takes a slot for a task. Undefined: it was taken back. */
  private start({ delivery, index }: Waiting, time: number): TaskContext | undefined {
    if (!this.options.claims.start(index, time)) {
      this.dropped.push(index);
      this.soon();
      return undefined;
    }
    this.running++;
    return (this.contexts[index] = new TaskContext(delivery, index, this.links, time));
  }

  /** Ends an attempt that was cancelled between taking its slot and the start of its handler. */
  private endIfCancelled(task: TaskContext): boolean {
    if (task.cancelReason === undefined) return false;
    this.settle(task, false, new Release());
    return true;
  }

  private isSandboxed(task: TaskContext): boolean {
    return this.options.handlers.get(task.type)!.sandboxed === true;
  }

  private run(task: TaskContext, time = performance.now()): void {
    this.callTimes[task.index] = time;
    if (this.endIfCancelled(task)) return;
    if (!this.isSandboxed(task)) return this.options.executor.run(task, this.settle);
    this.options.pool.run(task, this.links).then(
      ({ bytes, outcomeKind, error }) => {
        const start = this.writer.pos;
        this.writer.copy(bytes);
        this.end(task, { kind: outcomeKind, error: error && toError(error) }, start);
      },
      (error: unknown) => this.settle(task, false, error),
    );
  }

  private readonly settle: Settle = (task, returned, value) => {
    const start = this.writer.pos;
    this.end(task, writeOutcome(this.writer, task, returned, value, this.links), start);
  };

  private end(task: TaskContext, verdict: Verdict, start: number): void {
    const { index } = task;
    task.end();
    if (task.scheduler?.stuckBodies.size) void this.watchStuckSteps(task, task.scheduler.stuckBodies);
    // A handler that blocked the event loop ends before the message about its timeout is read.
    if (!this.options.claims.finish(index)) this.abandon(task, 'timeout');
    const abandoned = this.abandoned.size === 0 ? undefined : this.abandoned.get(task);
    this.contexts[index] = undefined;
    const handlerTime = Math.floor(performance.now() - this.callTimes[index]!);
    this.ended.push(index, abandoned ? outcomeOther : verdict.kind, start, this.writer.pos, handlerTime);
    const sequence = this.nextSequence++;
    if (abandoned?.stuck) this.countStuck(task.type, -1);
    else this.running--;
    // After the last handler, no other outcome can join this one and no task can take its slot.
    const isLast = verdict.kind === outcomeDone && abandoned === undefined && this.isIdle;
    if (!isLast) this.soon();
    if (abandoned === undefined) {
      this.count(
        task,
        task.cancelReason === 'lease_lost' && verdict.kind !== outcomeDone
          ? 'lost'
          : outcomeOfTag(this.writer.buffer[start]!),
      );
      if (this.closed && verdict.kind === outcomeInterrupted) return;
      if (verdict.error === undefined) this.options.reporter.retain(sequence, task);
      this.options.reporter.onVerdict(task, verdict);
      if (isLast) this.flush();
      return;
    }
    clearTimeout(abandoned.timer);
    this.abandoned.delete(task);
  }

  /** Precedes the outcome, so that the broker holds the task's key, throttles and retry. */
  private async watchStuckSteps(task: TaskContext, bodies: Iterable<Promise<unknown>>): Promise<void> {
    const { id, type } = task;
    this.options.post({ kind: 'stuckStep', id, type, running: true });
    const ended = Promise.allSettled(bodies);
    if (!(await settlesWithin(ended, stuckGrace)) && !this.closed) {
      this.options.reporter.onStuck(task, 'step');
      this.countStuck(type, 1);
      await ended;
      this.countStuck(type, -1);
    }
    this.options.post({ kind: 'stuckStep', id, type, running: false });
  }

  private countStuck(type: string, change: 1 | -1): void {
    const { concurrency, handlers, maxStuck } = this.options;
    const ofType = (this.stuckByType.get(type) ?? 0) + change;
    this.stuckByType.set(type, ofType);
    this.stuck += change;
    // A flag of the worker command can lower the worker's concurrency below the type's.
    const own = handlers.get(type)!.concurrency;
    const limit = own === undefined ? Infinity : Math.min(own, concurrency);
    if (change < 0 || (this.stuck <= maxStuck && ofType < limit)) return;
    this.slots = 0;
    this.options.onTooManyStuck(
      ofType < limit
        ? `more than ${maxStuck} handlers are stuck (the option maxStuck)`
        : `all slots of the type ${type} (concurrency ${limit}) have stuck handlers`,
    );
  }

  private count(task: TaskContext, outcome: CountedOutcome): void {
    if (!this.closed) this.options.metrics.record(task.type, outcome, task.elapsed);
  }

  private abandon(task: TaskContext, reason: CancelReason): void {
    if (this.abandoned.has(task)) return;
    const abandoned: Abandoned = { timer: undefined, stuck: false };
    this.abandoned.set(task, abandoned);
    this.count(task, reason === 'timeout' ? 'failed' : 'lost');
    if (reason === 'timeout') this.options.reporter.onVerdict(task, timeoutVerdict(task));
    // The pool kills a sandboxed handler. One that has only lost its lease may be healthy until its run timeout.
    if (this.isSandboxed(task)) return;
    abandoned.timer = setTimeout(() => this.replaceSlot(task, abandoned), Math.max(task.timeLeft, 0) + stuckGrace);
  }

  private replaceSlot(task: TaskContext, abandoned: Abandoned): void {
    abandoned.stuck = true;
    this.running--;
    this.options.reporter.onStuck(task, 'handler');
    this.countStuck(task.type, 1);
    this.options.post({ kind: 'stuck', index: task.index });
    this.soon();
  }

  private soon(): void {
    if (this.turnDue) return;
    this.turnDue = true;
    nextTick(() => this.turn());
  }

  // --- batches ---

  private gather({ type, maxWait }: Registered, waiting: Waiting): void {
    let gathering = this.gathering.get(type);
    if (gathering === undefined) this.gathering.set(type, (gathering = { tasks: [], timer: undefined, due: false }));
    gathering.tasks.push(waiting);
    gathering.timer ??= this.timer(gathering, maxWait!);
  }

  private timer(gathering: Gathering, wait: number): NodeJS.Timeout {
    return setTimeout(() => {
      gathering.due = true;
      this.turn();
    }, wait);
  }

  private startBatches(): void {
    for (const [type, gathering] of this.gathering) {
      const registered = this.options.handlers.get(type)!;
      const size = batchSize(registered, this.options.concurrency);
      while (gathering.tasks.length >= size || (gathering.due && gathering.tasks.length > 0)) {
        const room = this.slots - this.running;
        if (room <= 0 || (room < Math.min(size, gathering.tasks.length) && !gathering.due)) break;
        const time = performance.now();
        const batch = gathering.tasks
          .splice(0, Math.min(size, room))
          .flatMap((waiting) => this.start(waiting, time) ?? []);
        clearTimeout(gathering.timer);
        gathering.timer = undefined;
        gathering.due = false;
        if (gathering.tasks.length > 0) {
          gathering.timer = this.timer(gathering, registered.maxWait!);
        }
        if (batch.length > 0) this.begin(batch, () => this.runBatch(batch));
      }
    }
  }

  private runBatch(batch: readonly TaskContext[]): void {
    const time = performance.now();
    for (const task of batch) this.callTimes[task.index] = time;
    const tasks = batch.filter((task) => !this.endIfCancelled(task));
    void this.options.executor.runBatch(tasks, this.settle);
  }
}
