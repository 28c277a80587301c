// Decides when the steps of one run settle, and when the run is suspended.
//
// A waiting step stays pending, and the worker abandons the handler's promise. A rejection would enter the handler's
// catch blocks, and would end the process through any derived promise that has not been awaited yet. Only the steps of
// a batch are rejected, because its other tasks need the handler to return.
//
// Steps settle one per turn of the event loop, in the order in which they ended. Promise.race therefore has the same
// winner in every run.
import { AsyncLocalStorage } from 'node:async_hooks';
import { PenstockError } from '../errors';
import type { ApplyStepRequestInit, Step } from '../gen/messages';
import { setImmediate } from '../timers';
import { isInstance, reportError } from '../worker/error_report';
import { RejectError, Snooze } from '../worker/outcomes';
import type { TaskContext } from '../worker/task_context';
import { ChildFailed, Suspended } from './errors';
import type { Journal } from './journal';

/** Wraps an error of the application's code, which the handler may catch. Any other error of a step ends the run. */
export class ApplicationError extends Error {}

/** A step, or the read of a page of its results. */
interface Operation {
  name: string;
  observed: boolean;
  blocksHandler: boolean;
  /** Operations that its body or its iterator has awaited. */
  nested: Set<Operation>;
  /** Set while the step is running at the broker. */
  wake?: ((step: Step) => void) | undefined;
  /** Set once the step has ended. */
  ended?: { time: number; result: Promise<unknown> };
  resolve: (value: never) => void;
  reject: (error: unknown) => void;
}

/** Reports when it is awaited, so that a wait that was only started does not suspend the run. */
class StepPromise<Value> extends Promise<Value> {
  static override readonly [Symbol.species] = Promise;
  onThen: (() => void) | undefined;

  override then<Fulfilled = Value, Rejected = never>(
    onFulfilled?: ((value: Value) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    this.onThen?.();
    return super.then(onFulfilled, onRejected);
  }
}

const enclosing = new AsyncLocalStorage<Operation>();
const owners = new WeakMap<object, TaskContext>();
const noop = (): void => undefined;

/** Whether a step of another task of the batch threw this. */
export function belongsToOtherTask(thrown: unknown, task: TaskContext): boolean {
  return (owners.get(thrown as object) ?? task) !== task;
}

export class Scheduler {
  private readonly pending = new Set<Operation>();
  private readonly failures = new Map<Operation, unknown>();
  private readonly deferred = new Map<string, ApplyStepRequestInit>();
  /** The outcome of the run, whatever the handler does. */
  private halt: Error | undefined;
  /** Set once the handler has ended or was abandoned. */
  private onFinished: (() => void) | undefined;
  private scheduled = false;
  /** A step has ended since the waiting steps were read. */
  private stale = false;

  constructor(
    private readonly task: TaskContext,
    private readonly journal: Journal,
  ) {}

  /** `begin` finds or stores the step, and `read` returns its value once it has ended. */
  start<Value>(name: string, begin: () => Promise<Step>, read: (step: Step) => Promise<Value>): Promise<Value> {
    let operation!: Operation;
    const promise = new StepPromise<Value>((resolve, reject) => {
      operation = { name, observed: false, blocksHandler: false, nested: new Set(), resolve, reject };
    });
    promise.catch(noop); // `finish` reports a failure that nobody has awaited
    promise.onThen = () => {
      operation.observed = operation.blocksHandler = true;
      enclosing.getStore()?.nested.add(operation);
      this.schedule();
    };
    this.pending.add(operation);
    if (!this.stopped) void enclosing.run(operation, () => this.execute(operation, begin, read));
    else {
      operation.wake = noop;
      this.reportLate(`called the step ${name}`);
      this.schedule();
    }
    return promise;
  }

  /** Throws if no further work may start. */
  checkRunning(): void {
    if (this.halt !== undefined) throw this.halt;
    this.task.signal.throwIfAborted();
  }

  /** Call when a step has ended during this run. A waiting step may have ended before it. */
  invalidateWaits(): void {
    this.stale = true;
  }

  /** Keeps the request that stores a failed run step, in case the handler catches the error and is then suspended. */
  deferFailure(name: string, request: ApplyStepRequestInit): void {
    this.deferred.set(name, request);
  }

  /** The handler has ended, so the losers of its races must not suspend its middleware. */
  releaseWaits(): void {
    for (const operation of this.pending) operation.blocksHandler = false;
  }

  reportLate(action: string): void {
    if (this.onFinished === undefined) return;
    this.task.warn(`the handler ${action} after its run had ended; await other asynchronous work inside step.run`);
  }

  /** Waits for the step bodies and requests in flight, and returns the outcome of the run. */
  async finish(returned: boolean, value: unknown): Promise<[returned: boolean, value: unknown]> {
    await new Promise<void>((resolve) => {
      this.onFinished = resolve;
      this.schedule();
    });
    if (this.halt instanceof Suspended) await this.storeCaughtFailures();
    if (this.halt !== undefined) return [false, this.halt];
    const missed = [...this.failures].find(([{ observed }]) => !observed);
    return returned && missed ? [false, missed[1]] : [returned, value];
  }

  private get stopped(): boolean {
    return this.halt !== undefined || this.onFinished !== undefined;
  }

  private async storeCaughtFailures(): Promise<void> {
    for (const operation of this.failures.keys()) {
      const request = this.deferred.get(operation.name);
      if (request === undefined || !operation.observed || this.pending.has(operation)) continue;
      try {
        await this.journal.apply(operation.name, request);
      } catch (error) {
        this.halt = this.own(this.outcomeOf(operation.name, error));
        return;
      }
    }
  }

  private async execute(
    operation: Operation,
    begin: () => Promise<Step>,
    read: (step: Step) => Promise<unknown>,
  ): Promise<void> {
    let step: Step;
    try {
      step = await begin();
    } catch (error) {
      this.fail(operation, error);
      return this.end(operation, Number.MAX_VALUE, Promise.resolve());
    }
    const wake = (ended: Step): void => {
      const result = read(ended).catch((error: unknown) => this.fail(operation, error));
      this.end(operation, ended.endTime?.getTime() ?? 0, result);
    };
    if (step.state !== 'running') return wake(step);
    operation.wake = wake;
    this.schedule();
  }

  private end(operation: Operation, time: number, result: Promise<unknown>): void {
    operation.wake = undefined;
    operation.ended = { time, result };
    this.schedule();
  }

  private fail(operation: Operation, error: unknown): void {
    if (isInstance(error, ApplicationError)) this.failures.set(operation, error.cause);
    else if (isInstance(error, ChildFailed)) this.failures.set(operation, this.own(error));
    else this.halt ??= this.own(this.outcomeOf(operation.name, error));
  }

  private own(error: Error): Error {
    owners.set(error, this.task);
    return error;
  }

  private outcomeOf(name: string, error: unknown): Error {
    const code = isInstance(error, PenstockError) ? error.code : 'INVALID_ARGUMENT';
    const message = `step ${name}: ${reportError(error).message}`;
    if (code === 'INVALID_ARGUMENT' || code === 'FAILED_PRECONDITION')
      return new RejectError(message, { cause: error });
    if (code === 'UNIMPLEMENTED') {
      this.task.warn('the broker does not support durable steps, so the task is snoozed for 30 s; upgrade the broker');
      return new Snooze('30s');
    }
    return new PenstockError(code, message, { cause: error });
  }

  private schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    setImmediate(() => void this.turn());
  }

  /** Settles one step, or ends the run if nothing can proceed. */
  private async turn(): Promise<void> {
    while (this.stale && !this.stopped) await this.refreshWaits();
    const next = this.stopped ? undefined : this.firstEnded();
    const value = next && (await next.ended!.result);
    this.scheduled = false;
    if (next === undefined || this.stopped) return this.endIfIdle();
    this.pending.delete(next);
    if (this.failures.has(next)) next.reject(this.failures.get(next));
    else next.resolve(value as never);
    this.schedule();
  }

  private async refreshWaits(): Promise<void> {
    this.stale = false;
    const waiting = [...this.pending].filter(({ wake }) => wake);
    if (waiting.length === 0) return;
    try {
      const steps = await this.journal.reload();
      for (const { name, wake } of waiting) if (steps.get(name)!.state !== 'running') wake!(steps.get(name)!);
    } catch (error) {
      this.fail(waiting[0]!, error);
    }
  }

  private firstEnded(): Operation | undefined {
    const compare = (a: Operation, b: Operation): number =>
      a.ended!.time - b.ended!.time || this.journal.position(a.name) - this.journal.position(b.name);
    let first: Operation | undefined;
    for (const each of this.pending) if (each.ended && (!first || compare(each, first) < 0)) first = each;
    return first;
  }

  private isIdle(operation: Operation, depth = 0): boolean {
    if (operation.wake ?? operation.ended) return true;
    // The bound ends the search if bodies await each other.
    if (depth > this.pending.size) return false;
    return [...operation.nested].some((inner) => this.pending.has(inner) && this.isIdle(inner, depth + 1));
  }

  private endIfIdle(): void {
    const pending = [...this.pending];
    if (!pending.every((operation) => this.isIdle(operation))) return;
    if (this.onFinished !== undefined) return this.onFinished();
    if (this.halt === undefined && !pending.some(({ blocksHandler }) => blocksHandler)) return;
    this.halt ??= this.own(new Suspended(pending.filter(({ wake }) => wake).map(({ name }) => name)));
    if (this.task.interrupt !== undefined) this.task.interrupt(this.halt);
    else for (const { reject } of pending) reject(this.halt);
  }
}
