// Delivers the outcomes of one run's steps, one per turn of the event loop and in the order of the history, and decides
// when the run is suspended. See docs/reference/step-protocol.md.
//
// A waiting step stays pending, and the worker abandons the handler's promise. A rejection would enter the handler's
// catch blocks, and would end the process through any derived promise that has not been awaited yet. Only the steps of
// a batch are rejected, because its other tasks need the handler to return.
import { PenstockError } from '../errors';
import type { Step, StepKind } from '../gen/messages';
import { clearTimeout, nextTick, performance, setImmediate, setTimeout } from '../timers';
import { taskStorage } from '../worker/current_task';
import { isInstance } from '../worker/error_report';
import type { TaskContext } from '../worker/task_context';
import { ChildFailed, outcomeOfStepError, ownedBy, Suspended } from './errors';
import { Aborts } from './failures/aborts';
import { FailureLedger } from './failures/ledger';
import { needsItems } from './fan_out';
import { checkAwaited, checkRenames, checkSignalUse } from './hazards';
import { Journal } from './journal';
import { ApplicationError, hasEnded, Operation, type Action, type Origin } from './operation';
import { destinationOf, type PromiseNode } from './promises/graph';
import { Tracker } from './promises/tracker';
import { Races } from './races';
import { ReplayGate } from './replay_gate';
import { ReplayLog, type LogLine } from './replay_log';
import { scopes } from './scope';
import { Usage } from './usage';

const pollInterval = 1000;
/** A longer backoff suspends the task. */
const localBackoffMax = 1000;
/** How long I/O and timers outside steps can postpone a suspension, or an outcome that nobody awaits. */
const otherWorkMax = 10_000;
const remedy = 'await other asynchronous work inside step.run, and limit a wait with step.sleep or step.select';

export class Scheduler {
  readonly journal: Journal;
  readonly failures: FailureLedger;
  readonly log: ReplayLog;
  readonly tracker = new Tracker({
    onSettled: () => this.open.size > 0 && this.schedule(),
    onInput: (combinator, pass) => this.onRaceInput(combinator, pass),
  });
  /** The bodies that still run after their timeout. */
  readonly stuckBodies = new Set<Promise<unknown>>();
  /** The sequence of the last outcome that the handler has received. */
  delivered = 0;
  /** The new steps that this run has started while stored ones were uncalled. */
  private readonly inserted: Operation[] = [];
  private readonly gate = new ReplayGate();
  private readonly races = new Races();
  private readonly aborts = new Aborts((operation) => !this.failures.hasUnread && !this.usage().needs(operation));
  private readonly open = new Set<Operation>();
  /** By ascending sequence. */
  private readonly ready: Operation[] = [];
  private loading: Promise<void> | undefined;
  /** A read or a poll is in flight that may return outcomes. */
  private fetching = false;
  private deliveredAt = performance.now();
  /** The last outcome, if it was a failure. */
  private lastFailed: Operation | undefined;
  /** The handler is running the microtasks that follow an outcome. */
  private reacting = false;
  private lastPoll = { key: '', time: performance.now() };
  /** When the current wait for the replay gate or for other work must end. */
  private deadlines: Partial<Record<'gate' | 'delivery' | 'suspension', number>> = {};
  private timer: NodeJS.Timeout | undefined;
  private scheduled = false;
  /** The outcome of the run, whatever the handler does. */
  private halt: Error | undefined;
  /** Set once the handler has ended or was abandoned. */
  private onFinished: (() => void) | undefined;

  constructor(private readonly task: TaskContext) {
    this.journal = new Journal(task, () => this.schedule());
    this.failures = new FailureLedger(this.journal);
    this.log = new ReplayLog(task.delivery.hasSteps);
    task.onCancel(() => {
      this.log.endReplay();
      this.schedule();
    });
  }

  /** `prepare` checks and encodes the arguments immediately, because the caller may modify them afterwards. */
  start<Value>(name: string, kind: StepKind, prepare: () => Action<Value>): Promise<Value> {
    const operation = this.add(name, kind);
    if (!this.stopped) {
      operation.header.handled = this.failures.caught();
      this.keepOutput();
      this.gate.onCall(name);
      this.races.unrecorded.clear();
      try {
        operation.action = prepare();
        operation.phase = 'working';
        void scopes.run({ operation }, () => this.begin(operation, this.log.take()));
      } catch (error) {
        this.fail(operation, error);
      }
    }
    return operation.promise as Promise<Value>;
  }

  /** Reads more results of a delivered step. No outcome can overtake the read. */
  readMore<Value>(step: Step, read: () => Promise<Value>): Promise<Value> {
    const operation = this.add(step.name, 'map');
    operation.step = { ...step, sequence: 0 };
    operation.action = { apply: () => Promise.resolve(step), read };
    this.enqueue(operation);
    return operation.promise as Promise<Value>;
  }

  /** The handler has ended, so the losers of its races must not suspend its middleware. */
  releaseWaits(): void {
    for (const operation of this.open) operation.released = true;
  }

  /** What a handler emits while its run ends, as in a `finally` block, is not part of a replay. */
  keepOutput(): void {
    if (!this.stopped) this.task.output?.keep();
  }

  /** Whether I/O or a timer, rather than an outcome, has resumed the calling code while a body runs. */
  get racesWithBody(): boolean {
    return !this.reacting && !this.stopped && this.runsBody;
  }

  get runsBody(): boolean {
    for (const { kind, phase } of this.open) if (kind === 'run' && phase === 'working') return true;
    return false;
  }

  /** Waits for the step bodies and requests in flight, and returns the outcome of the run. */
  async finish(returned: boolean, value: unknown): Promise<[returned: boolean, value: unknown]> {
    await new Promise<void>((resolve) => {
      this.onFinished = resolve;
      this.schedule();
    });
    this.tracker.stop();
    if (returned) this.checkPath();
    if (returned && this.halt === undefined) checkAwaited(this.task, this.open);
    if ((returned || this.suspended) && this.inserted.length > 0) {
      checkRenames(
        this.task,
        this.inserted,
        [...this.journal.steps.values()].filter(({ name }) => !this.gate.wasCalled(name)),
      );
    }
    for (const operation of this.open) {
      clearTimeout(operation.retryTimer);
      if (!returned || this.halt !== undefined) continue;
      // An outcome that was never delivered can still have follow-up tasks, or a failure that nobody has awaited.
      await this.read(operation);
      if (operation.failure) this.failures.add(operation);
    }
    this.log.endReplay();
    if (this.halt !== undefined) return [false, this.halt];
    const missed = this.failures.all.find(({ node }) => !node.subscribed);
    return returned && missed ? [false, missed.failure!.error] : [returned, value];
  }

  get suspended(): boolean {
    return this.halt instanceof Suspended;
  }

  private get stopped(): boolean {
    return this.halt !== undefined || this.onFinished !== undefined;
  }

  // --- from a step's call to its outcome ---

  private add(name: string, kind: StepKind): Operation {
    const { tracker } = this;
    const scope = scopes.getStore();
    if (scope?.operation) scope.tracker = tracker;
    else if (scope !== undefined || taskStorage.getStore() !== this.task) scopes.enterWith({ tracker });
    if (this.open.size === 0) this.react();
    const operation = scopes.run({}, () => new Operation(name, kind, this.origin(), tracker));
    operation.spontaneous = !this.reacting;
    operation.node.onSubscribe = () => {
      scopes.getStore()?.operation?.nested.add(operation);
      if (operation.phase !== 'delivered') this.schedule();
    };
    this.open.add(operation);
    this.deadlines = {};
    if (this.stopped) this.schedule();
    return operation;
  }

  private origin(): Origin {
    // A timer may have started long before the last outcome, and a replay reaches that outcome sooner.
    const delay = this.reacting ? performance.now() - this.deliveredAt : this.task.elapsed;
    return { afterSequence: this.delivered, delay: Math.round(delay) };
  }

  private async load(): Promise<void> {
    this.fetching = this.task.delivery.hasSteps;
    await this.journal.load();
    this.fetching = false;
    this.gate.expect([...this.journal.steps.values()]);
  }

  private async begin(operation: Operation, linesBefore: LogLine[]): Promise<void> {
    const aborted = this.aborts.collect(this.open);
    try {
      await (this.loading ??= this.load());
      operation.step = this.journal.find(operation.name, operation.kind);
    } catch (error) {
      this.log.flush(linesBefore);
      return this.fail(operation, error);
    }
    const { step } = operation;
    if (step === undefined) {
      this.log.flush(linesBefore);
      if (!this.gate.isComplete) this.inserted.push(operation);
      this.checkPath();
    } else if (step.state === 'pending' ? step.retryDelay : !(step.kind === 'map' && needsItems(step))) {
      return this.update(operation, step);
    }
    if (aborted !== undefined) operation.header.handled = [...operation.header.handled!, ...(await aborted)];
    return this.apply(operation);
  }

  private async apply(operation: Operation): Promise<void> {
    operation.phase = 'working';
    try {
      // A cancellation is what a deferred task is for.
      if (operation.kind !== 'defer') {
        if (this.halt !== undefined) throw this.halt;
        if (this.task.cancelReason !== undefined) throw this.task.signal.reason;
      }
      const step = await (operation.applying = operation.action!.apply(operation));
      const polled = this.journal.steps.get(operation.name);
      this.update(operation, polled?.sequence ? polled : step);
    } catch (error) {
      this.fail(operation, error);
      if (this.halt === undefined) this.enqueue(operation);
    }
  }

  private update(operation: Operation, step: Step): void {
    operation.step = step;
    if (step.sequence > 0) return this.enqueue(operation);
    operation.phase = 'waiting';
    if (step.state === 'pending')
      operation.retryTimer = setTimeout(() => void (this.stopped || this.apply(operation)), step.retryDelay ?? 0);
    this.schedule();
  }

  private enqueue(operation: Operation): void {
    operation.phase = 'ready';
    this.ready.splice(this.ready.findLastIndex(({ sequence }) => sequence <= operation.sequence) + 1, 0, operation);
    this.schedule();
  }

  private async read(operation: Operation): Promise<unknown> {
    const { step, action } = operation;
    try {
      return step && hasEnded(step) ? await action?.read(step, operation) : undefined;
    } catch (error) {
      return this.fail(operation, error);
    }
  }

  private fail(operation: Operation, error: unknown): void {
    if (operation.phase === 'working') operation.phase = 'waiting';
    if (isInstance(error, ApplicationError)) operation.failure = { error: error.cause };
    else if (isInstance(error, ChildFailed)) operation.failure = { error: ownedBy(this.task, error) };
    else this.stop(operation.name, error);
  }

  private stop(name: string, error: unknown): void {
    this.halt ??= ownedBy(this.task, isInstance(error, Suspended) ? error : outcomeOfStepError(name, error));
    this.schedule();
  }

  /** The handler does something new. That must not be due to an error that differs between runs. */
  private checkPath(): void {
    if (this.lastFailed === undefined || this.task.cancelReason !== undefined) return;
    const { name, sequence, failure } = this.lastFailed;
    this.lastFailed = undefined;
    if (sequence === 0)
      this.task.warn(
        'failed-iterator',
        `the iterator of step ${name} threw, which a replay may not repeat; load the items in step.run`,
      );
    // Only a restored error differs from the original.
    if (failure!.inexact === undefined) return;
    const next = [...this.journal.steps.values()].filter(({ origin }) => origin?.afterSequence === sequence);
    if (next.every(({ state }) => state === 'pending') || next.some((step) => this.gate.wasCalled(step.name))) return;
    if (!failure!.inexact) {
      // The handler may also have been changed, which is allowed.
      return this.task.warn(
        'replay-diverged',
        `after the error of step ${name}, the replay did not continue with step ${next[0]!.name}, so both branches may run; compare error.code or the class, not the error's identity`,
      );
    }
    const problem = `its error could not be restored exactly, and the replay did not continue with step ${next[0]!.name}; branch on a plain property such as error.code, and retry the workflow`;
    this.stop(name, new PenstockError('FAILED_PRECONDITION', problem));
  }

  // --- turns ---

  schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    setImmediate(() => void scopes.run({}, () => this.turn()));
  }

  /** Does one thing, and lets the handler run until it blocks. */
  private async turn(): Promise<void> {
    clearTimeout(this.timer);
    if (this.task.output?.blocksHandler && !this.stopped) {
      this.scheduled = false;
      return;
    }
    const next = this.stopped || this.fetching ? undefined : this.nextOutcome();
    if (next !== undefined) await this.deliver(next);
    this.scheduled = false;
    if (this.fetching && !this.stopped) return;
    if (next !== undefined) this.schedule();
    else if (this.races.held.length > 0) {
      this.races.held.shift()!();
      this.schedule();
    } else if (this.stopped) this.endIfIdle();
    else if (this.open.size > 0 && this.journal.requestsInFlight === 0) this.waitForBroker();
  }

  private nextOutcome(): Operation | undefined {
    const next = this.ready[0];
    if (next === undefined || next.sequence > this.journal.known || !this.passesGate(next.sequence)) return undefined;
    if (next.sequence === 0 || (!next.released && destinationOf(next.node) === 'open')) return next;
    // The handler is doing I/O and awaits no step. An abandoned branch that continued now would finalize an error on its
    // way through a `finally` block, and a later race would depend on the duration of the I/O.
    const usage = this.usage();
    const isElsewhere = usage.external.length > 0 && ![...this.open].some((each) => usage.needs(each));
    return isElsewhere && this.postpone('delivery', otherWorkMax) ? undefined : next;
  }

  private passesGate(sequence: number): boolean {
    const patience = this.gate.patience(sequence);
    if (patience === 0) return true;
    const canProceed =
      this.task.result === undefined ||
      this.races.held.length > 0 ||
      this.usage().external.length > 0 ||
      [...this.tracker.sources].some((node) => node.isExternal);
    if (canProceed && this.postpone('gate', patience)) return false;
    this.gate.skip(canProceed ? Infinity : sequence);
    return true;
  }

  /** Returns true, and arranges another turn, until the run has been at the same point for `duration`. */
  private postpone(reason: keyof typeof this.deadlines, duration: number): boolean {
    const now = performance.now();
    const left = (this.deadlines[reason] ??= now + Math.min(duration, this.task.timeLeft * 0.8)) - now;
    if (left > 0) this.scheduleIn(Math.min(left, pollInterval));
    return left > 0;
  }

  private scheduleIn(delay: number): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.schedule(), delay);
  }

  private async deliver(operation: Operation): Promise<void> {
    if (this.races.unrecorded.size > 0) await this.recordRaces();
    const value = await this.read(operation);
    // The promise graph can outlive the step, so it must not retain the result.
    operation.action = operation.applying = undefined;
    this.ready.splice(this.ready.indexOf(operation), 1);
    if (operation.failure) this.failures.add(operation);
    if (this.stopped) return;
    checkSignalUse(this.task, operation);
    this.open.delete(operation);
    operation.phase = 'delivered';
    if (operation.sequence > 0) this.settleLog();
    this.delivered = Math.max(this.delivered, operation.sequence);
    if (this.delivered > this.journal.suspendedSequence && this.gate.isComplete) this.log.endReplay();
    this.deliveredAt = performance.now();
    this.deadlines = {};
    this.lastFailed = operation.failure && operation;
    this.react();
    if (operation.failure) operation.reject(operation.failure.error);
    else operation.resolve(value);
  }

  /** The lines since the last outcome have led to a wait. A run that suspended after that outcome has sent them. */
  private settleLog(): void {
    const lines = this.log.take();
    if (this.delivered > this.journal.suspendedSequence) this.log.flush(lines);
  }

  private react(): void {
    if (this.reacting) return;
    this.reacting = true;
    // A tick that a microtask requests runs after all microtasks.
    void scopes.run({}, () => Promise.resolve().then(() => nextTick(() => (this.reacting = false))));
  }

  private onRaceInput(combinator: PromiseNode, pass: () => void): void {
    if (this.reacting || this.stopped || scopes.getStore()?.operation) return pass();
    const decide = (): void => {
      const marker = this.races.decide(combinator, pass, this.open);
      if (marker === undefined || this.gate.wasCalled(marker)) return;
      this.gate.onCall(marker);
      if (!this.journal.steps.has(marker)) this.races.unrecorded.set(marker, this.origin());
    };
    if (!this.fetching && this.ready.length === 0 && this.races.held.length === 0) return decide();
    this.races.held.push(decide);
    this.schedule();
  }

  private async recordRaces(): Promise<void> {
    for (const [name, origin] of this.races.unrecorded) {
      this.races.unrecorded.delete(name);
      await this.journal.apply({ name, origin, run: {} }).catch((error: unknown) => this.stop(name, error));
    }
  }

  // --- polls and suspension ---

  private usage(): Usage {
    const { result } = this.task;
    return new Usage(result && this.tracker.track(result));
  }

  /** Nothing can be delivered, and no request is in flight. */
  private waitForBroker(): void {
    const { journal } = this;
    const open = [...this.open];
    const waits = open.filter(({ phase }) => phase === 'waiting');
    if (waits.length === 0 && !journal.hasGap) return;
    if ((this.ready[0]?.sequence ?? Infinity) <= journal.known || !this.passesGate(journal.known + 1)) return;
    const usage = this.usage();
    const listed = usage.listed(waits);
    const receivers = listed.filter(({ kind }) => kind === 'signal' || kind === 'select').map(({ name }) => name);
    const key = JSON.stringify([journal.known, receivers]);
    const untilPoll = this.lastPoll.time + pollInterval - performance.now();
    const mayTakeSignal = journal.signalAvailable && receivers.length > 0 && key !== this.lastPoll.key;
    const isBehind = journal.hasGap || waits.some(({ step }) => hasEnded(step!));
    const isBusy =
      open.some((operation) => usage.isBusy(operation)) ||
      listed.some(({ step }) => step!.state === 'pending' && (step!.retryDelay ?? 0) <= localBackoffMax);
    const isBlocked = !isBusy && waits.some((wait) => usage.needs(wait));
    const hasOtherWork = usage.hasOtherWork(waits);
    if (!isBlocked) this.deadlines.suspension = undefined;
    const suspends =
      isBlocked && !(hasOtherWork && this.task.cancelReason === undefined && this.postpone('suspension', otherWorkMax));
    if (mayTakeSignal || isBehind || (!suspends && untilPoll <= 0 && this.task.cancelReason === undefined)) {
      return void this.poll(key, receivers, receivers.length > 0 ? this.failures.caught() : []);
    }
    if (!suspends) return this.scheduleIn(untilPoll > 0 ? untilPoll : pollInterval);
    const caught = this.failures.caught();
    if (caught.length > 0 || this.races.unrecorded.size > 0) return void this.poll(key, receivers, caught);
    if (hasOtherWork && this.task.cancelReason === undefined)
      this.task.warn('busy-branch', `the task is suspended although its handler also awaits a timer or I/O; ${remedy}`);
    this.settleLog();
    this.keepOutput();
    this.halt = ownedBy(this.task, new Suspended(listed.map(({ name }) => name)));
    this.endIfIdle();
  }

  private async poll(key: string, receivers: string[], handled: string[]): Promise<void> {
    this.fetching = true;
    const [first] = this.open;
    try {
      await this.recordRaces();
      await this.journal.poll(receivers, handled);
      for (const operation of this.open) {
        const step = this.journal.steps.get(operation.name);
        if (operation.phase === 'waiting' && step?.sequence) this.update(operation, step);
      }
    } catch (error) {
      this.stop(first!.name, error);
    }
    this.lastPoll = { key, time: performance.now() };
    this.fetching = false;
    this.schedule();
  }

  private endIfIdle(): void {
    const usage = new Usage(undefined);
    if (this.journal.requestsInFlight > 0 || [...this.open].some((operation) => usage.isBusy(operation))) return;
    if (this.onFinished !== undefined) this.onFinished();
    else if (this.task.interrupt !== undefined) this.task.interrupt(this.halt!);
    else for (const { reject } of this.open) reject(this.halt);
  }
}
