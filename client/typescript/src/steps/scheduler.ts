// Delivers the outcomes of one run's steps, one per turn of the event loop and in the order of the history, and decides
// when the run is suspended. See docs/reference/step-protocol.md.
//
// A waiting step stays pending, and the worker abandons the handler's promise. A rejection would enter the handler's
// catch blocks, and would end the process through any derived promise that has not been awaited yet. Only the steps of
// a batch are rejected, because its other tasks need the handler to return.
import { invalidField, PenstockError } from '../errors';
import type { Step, StepKind, StepOrigin } from '../gen/messages';
import { clearTimeout, nextTick, performance, setImmediate, setTimeout } from '../timers';
import { taskStorage } from '../worker/current_task';
import { isInstance } from '../worker/error_report';
import { Release } from '../worker/outcomes';
import type { TaskContext } from '../worker/task_context';
import { cut } from '../worker/text';
import { checkEnding, mismatchAtEnd, mismatchOfBug, type Ending } from './ending';
import { mismatch, outcomeOfStepError, Suspended, WorkflowStopped } from './errors';
import { abortedSteps } from './failures/aborts';
import { FailureLedger } from './failures/ledger';
import { Journal } from './journal';
import { ApplicationError, hasEnded, Operation, type Action } from './operation';
import { destinationOf, upstreamOf, type PromiseNode } from './promises/graph';
import { Tracker } from './promises/tracker';
import { ReplayGate } from './replay_gate';
import { ReplayLog, type LogLine } from './replay_log';
import { scopes } from './scope';
import { Usage } from './usage';

const pollInterval = 1000;
/** A longer backoff suspends the task. */
const localBackoffMax = 1000;
/** How long I/O and timers outside steps can postpone a suspension, or an outcome that nobody awaits. */
const otherWorkMax = 10_000;
/** Added to the time that an earlier run took to call a step. Only a callback can call it if no promise is pending. */
const replayGrace = { promises: 2000, callbacks: 100 };

export class Scheduler {
  readonly journal: Journal;
  readonly failures: FailureLedger;
  readonly log: ReplayLog;
  readonly gate = new ReplayGate();
  readonly tracker = new Tracker(() => this.open.size > 0 && this.schedule(), this.onRaceInput.bind(this));
  /** The bodies that still run after their timeout. */
  readonly stuckBodies = new Set<Promise<unknown>>();
  /** The sequence of the last outcome that the handler has received. */
  delivered = 0;
  /** The outcome of the run, whatever the handler does. */
  halt: Error | undefined;
  /** The steps that wait for the replay gate, and what resumes them. */
  private readonly held = new Map<Operation, () => void>();
  private hasRenamed = false;
  /** The inputs of combinators that wait until the outcomes that precede them have been delivered. */
  private readonly heldInputs: (() => void)[] = [];
  /** The markers of lost races. They are stored unless the origin of the handler's next step records the loss. */
  private readonly markers = new Map<string, StepOrigin>();
  private readonly open = new Set<Operation>();
  /** By ascending sequence. */
  private readonly ready: Operation[] = [];
  private loading: Promise<void> | undefined;
  /** A read or a poll is in flight that may return outcomes. */
  private fetching = false;
  private deliveredAt = performance.now();
  /** The handler is running the microtasks that follow an outcome. */
  private reacting = false;
  private lastPoll = { key: '', time: performance.now() };
  /** The state in which the last held poll began. */
  private lastHold = '';
  /** When the current waits must end. */
  private deadlines: Partial<Record<'gate' | 'check' | 'race' | 'delivery' | 'suspension', number>> = {};
  private timer: NodeJS.Timeout | undefined;
  private scheduled = false;
  /** Set once the handler has ended or was abandoned. */
  private onFinished: (() => void) | undefined;
  /** The outcome of the run is decided. */
  private isOver = false;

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
    const scope = scopes.getStore();
    const outer = scope?.returned ? undefined : scope?.operation;
    const operation = this.add(name, kind);
    if (!this.stopped) {
      operation.header.handled = this.failures.caught();
      this.keepOutput();
      this.markers.clear();
      try {
        // A replay skips the body, and would never call this step.
        if (outer?.kind === 'run' && outer.node.tracker === this.tracker)
          throw new PenstockError('INVALID_ARGUMENT', `it is nested in step ${outer.name}; call it from the handler`);
        operation.action = prepare();
        operation.phase = 'working';
        void scopes.run({ operation }, () => this.begin(operation, this.log.take()));
      } catch (error) {
        this.fail(operation, error);
      }
    }
    return operation.promise as Promise<Value>;
  }

  /** Reads something that is not part of the history, such as a page of results. No outcome can overtake the read. */
  read<Value>(name: string, fetch: () => Value | Promise<Value>): Promise<Value> {
    const operation = this.add(name, 'read');
    operation.action = { read: fetch };
    operation.phase = 'working';
    void scopes.run({}, () => this.begin(operation, []));
    return operation.promise as Promise<Value>;
  }

  /** Resolves once the replay allows the step to have an effect. */
  async admit(operation: Operation): Promise<void> {
    if (!this.mayStart(operation)) {
      operation.phase = 'held';
      this.schedule();
      await new Promise<void>((resolve) => this.held.set(operation, resolve));
    }
    // A cancellation is what a deferred task is for.
    if (operation.kind === 'defer' && !(this.halt instanceof WorkflowStopped) && !this.isOver) return;
    if (this.halt !== undefined || this.isOver) throw this.halt ?? new Release();
    if (this.task.cancelReason !== undefined) throw this.task.signal.reason;
  }

  /** The step matches the stored one. */
  onChecked({ name, replaces }: Operation): void {
    if (this.gate.unchecked.delete(replaces ?? name)) this.schedule();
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
    return [...this.open].some(({ kind, phase }) => kind === 'run' && phase === 'working');
  }

  /**
   * Tracking begins in the middle of a worker's first run of a type. If it has missed branches, the task is released
   * before they can make an unread failure final or lose a race unseen. The next run is tracked from its start.
   */
  missesBranches(beforeBody: boolean): boolean {
    const { branching } = this.task;
    const matters = beforeBody ? branching === 'independent' : branching !== undefined;
    return matters && this.tracker.isLate && [...this.usage().awaited].some(({ isCutOff }) => isCutOff);
  }

  /** Waits for the step bodies and requests in flight, and returns the outcome of the run. */
  async finish(returned: boolean, value: unknown): Promise<Ending> {
    await new Promise<void>((resolve) => {
      this.onFinished = resolve;
      this.schedule();
    });
    this.tracker.stop();
    const uncalled = this.journal.loaded
      ? this.gate.find(({ origin }) => (origin?.afterSequence ?? 0) <= this.delivered)?.name
      : this.task.delivery.firstStep;
    if (uncalled) this.halt ??= mismatchAtEnd(uncalled, [returned, value]);
    else if (!returned && this.task.delivery.hasSteps && !this.failures.has(value))
      this.halt ??= mismatchOfBug(this.journal.lastShared, value);
    for (const operation of this.open) {
      clearTimeout(operation.retryTimer);
      if (!returned || this.halt !== undefined || operation.kind === 'read') continue;
      // An outcome that was never delivered can still have follow-up tasks, or a failure that nobody has awaited.
      await this.valueOf(operation);
      if (operation.failure) this.failures.add(operation);
    }
    this.log.endReplay();
    // This closes the iterators of held maps.
    this.isOver = true;
    for (const operation of this.held.keys()) this.resume(operation);
    return this.halt ? [false, this.halt] : checkEnding([returned, value], this.failures, this.open);
  }

  private get stopped(): boolean {
    return this.halt !== undefined || this.onFinished !== undefined;
  }

  // --- from a step's call to its outcome ---

  private add(name: string, kind: Operation['kind']): Operation {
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

  private origin(): StepOrigin {
    // A timer may have started long before the last outcome, and a replay reaches that outcome sooner.
    const delay = this.reacting ? performance.now() - this.deliveredAt : this.task.elapsed;
    return { afterSequence: this.delivered, delay: Math.round(delay) };
  }

  private async load(): Promise<void> {
    this.fetching = this.task.delivery.hasSteps;
    await this.journal.load();
    this.fetching = false;
    this.gate.expect(this.journal.steps.values(), this.journal.known);
  }

  private async begin(operation: Operation, linesBefore: LogLine[]): Promise<void> {
    const { name, kind, action } = operation;
    const aborted = abortedSteps(this.open, (each) => !this.failures.hasUnread && !this.usage().needsAny([each]));
    try {
      await (this.loading ??= this.load());
      if (kind === 'read') return this.enqueue(operation);
      const stored = (operation.step = this.journal.steps.get(name));
      if (stored !== undefined && stored.kind !== kind)
        throw mismatch(name, `it is stored as a ${stored.kind} step, but is called as a ${kind} step`);
      if (stored !== undefined) action!.check?.(stored);
      else if ((this.journal.stepsLeft -= action!.size ?? 1) < 0 && kind === 'run')
        throw invalidField(
          'steps',
          'the task has reached the step limit; continue in a follow-up task, or use step.map',
        );
    } catch (error) {
      this.log.flush(linesBefore);
      return this.fail(operation, error);
    }
    const { step } = operation;
    this.gate.onCall(name, kind === 'map');
    if (step === undefined) this.log.flush(linesBefore);
    else if (step.state === 'pending' ? step.retryDelay : kind !== 'map') return this.update(operation, step);
    operation.header.handled = [...operation.header.handled!, ...(await aborted)];
    return this.apply(operation);
  }

  private async apply(operation: Operation): Promise<void> {
    operation.phase = 'working';
    try {
      // A map is admitted after it has read its items, because its iterator may call stored steps.
      if (operation.kind !== 'map') await this.admit(operation);
      const step = await (operation.applying = operation.action!.apply!(operation));
      const polled = this.journal.steps.get(operation.name);
      this.onChecked(operation);
      this.update(operation, polled?.sequence ? polled : step);
    } catch (error) {
      if (this.isOver) return;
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

  private async valueOf(operation: Operation): Promise<unknown> {
    const { kind, step, action } = operation;
    try {
      return await (kind === 'read' || (step && hasEnded(step)) ? action?.read(step!, operation) : undefined);
    } catch (error) {
      return this.fail(operation, error);
    }
  }

  private fail(operation: Operation, error: unknown): void {
    if (operation.phase === 'working') operation.phase = 'waiting';
    if (isInstance(error, ApplicationError)) operation.failure = { error: error.cause };
    else this.stop(operation.name, error);
  }

  private stop(name: string, error: unknown): void {
    this.halt ??= outcomeOfStepError(name, error);
    this.schedule();
  }

  // --- the replay gate ---

  private mayStart({ step }: Operation): boolean {
    const { gate } = this;
    const after = step?.origin?.afterSequence ?? 0;
    if (step !== undefined) return !gate.find(({ sequence }) => sequence > 0 && sequence <= after);
    return !gate.find(() => true) && (this.delivered >= gate.lastSequence || this.onFinished !== undefined);
  }

  private resume(operation: Operation): void {
    operation.phase = 'working';
    this.held.get(operation)!();
    this.held.delete(operation);
  }

  /** Whether the handler has called the steps that preceded `sequence`. Stops the run if it takes too long. */
  private passesGate(sequence: number): boolean {
    const missing = this.gate.missingBefore(sequence);
    if (missing === undefined) return true;
    if (this.hasRenamed && this.renameWait()) return false;
    const usage = this.usage();
    const canProceed =
      this.task.result === undefined ||
      this.heldInputs.length > 0 ||
      usage.external.length > 0 ||
      this.isBusy ||
      [...this.tracker.sources].some((node) => node.isExternal);
    const patience = (missing.origin?.delay ?? 0) + replayGrace[canProceed ? 'promises' : 'callbacks'];
    if (!missing.required) {
      if (canProceed && this.postpone('gate', patience)) return false;
      this.gate.skipOptional(canProceed ? Infinity : sequence);
      this.deadlines.gate = undefined;
      return this.passesGate(sequence);
    }
    // A handler that waits for no step may take as long as it likes.
    if (!usage.needsAny(this.open) || this.postpone('gate', patience) || this.renameWait()) return false;
    const [other] = this.held.keys();
    const problem = other ? `called the new step ${other.name} instead` : 'did not call it at this point';
    this.stop(missing.name, mismatch(missing.name, `it is stored, but the replay ${problem}`));
    return false;
  }

  /** Lets a new wait take over an uncalled one for the same signal. */
  private renameWait(): boolean {
    for (const operation of this.held.keys()) {
      const { action, header } = operation;
      const isSame = ({ name, kind, type, origin = header.origin }: Step): boolean =>
        kind === 'signal' &&
        type === action!.signal &&
        origin.afterSequence === header.origin.afterSequence &&
        !this.gate.unchecked.has(name);
      operation.replaces = operation.step ? undefined : this.gate.find(isSame)?.name;
      if (operation.replaces === undefined) continue;
      this.gate.onCall(operation.replaces, true);
      this.journal.stepsLeft++;
      this.deadlines.gate = undefined;
      this.resume(operation);
      return (this.hasRenamed = true);
    }
    return false;
  }

  /** Stops the run if the iterator of a stored map waits for a step that cannot end before that map is checked. */
  private awaitChecks(): void {
    if (this.isBusy || this.postpone('check', replayGrace.promises)) return;
    const [name] = this.gate.unchecked.keys();
    this.stop(name!, mismatch(name!, 'its items depend on a step that an earlier run did not need'));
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
    if (next !== undefined) return this.schedule();
    for (const operation of this.held.keys()) if (this.mayStart(operation)) this.resume(operation);
    if (this.heldInputs.length > 0) {
      // The stored outcome of a map precedes the inputs of races, even if its items take a while.
      if (!this.stopped && this.gate.checksBefore(Infinity) && this.postpone('race', otherWorkMax)) return;
      this.heldInputs.shift()!();
      this.schedule();
    } else if (this.stopped) this.endIfIdle();
    else if (this.open.size > 0 && this.journal.requestsInFlight === 0) this.waitForBroker();
  }

  private nextOutcome(): Operation | undefined {
    const next = this.ready[0];
    if (next === undefined || next.sequence > this.journal.known) return undefined;
    if (this.gate.checksBefore(next.sequence) || !this.passesGate(next.sequence)) return undefined;
    if (next.sequence === 0 || (!next.released && destinationOf(next.node) === 'open')) return next;
    // The handler is doing I/O and awaits no step. An abandoned branch that continued now would finalize an error on its
    // way through a `finally` block, and a later race would depend on the duration of the I/O.
    const usage = this.usage();
    const isElsewhere = usage.external.length > 0 && !usage.needsAny(this.open);
    return isElsewhere && this.postpone('delivery', otherWorkMax) ? undefined : next;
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
    if (this.markers.size > 0) await this.recordRaces();
    const value = await this.valueOf(operation);
    // The promise graph can outlive the step, so it must not retain the result.
    operation.action = operation.applying = undefined;
    this.ready.splice(this.ready.indexOf(operation), 1);
    if (operation.failure) this.failures.add(operation);
    if (this.stopped) return;
    this.open.delete(operation);
    operation.phase = 'delivered';
    if (operation.sequence > 0) this.settleLog();
    this.delivered = Math.max(this.delivered, operation.sequence);
    if (this.delivered > this.journal.suspendedSequence && !this.gate.missingBefore(Infinity)) this.log.endReplay();
    this.deliveredAt = performance.now();
    this.deadlines = {};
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

  /** Gives a race between a step and something else, such as a timer, the same winner in every run. */
  private onRaceInput(combinator: PromiseNode, pass: () => void): void {
    if (this.reacting || this.stopped || scopes.getStore()?.operation) return pass();
    const decide = (): void => {
      const { inputs } = combinator;
      pass();
      if (this.open.size === 0 || combinator.pending) return;
      const losers = new Set(inputs.flatMap((input) => [...upstreamOf(input)]));
      const loser = [...this.open].find(({ node }) => losers.has(node));
      const marker = loser && `${cut(loser.name, 240)} (lost race)`;
      if (marker && this.gate.onCall(marker) && !this.journal.steps.has(marker))
        this.markers.set(marker, this.origin());
    };
    const isBehind = this.fetching || this.ready.length > 0 || this.gate.checksBefore(Infinity);
    if (!isBehind && this.heldInputs.length === 0) return decide();
    this.heldInputs.push(decide);
    this.schedule();
  }

  private async recordRaces(): Promise<void> {
    for (const [name, origin] of this.markers) {
      this.markers.delete(name);
      this.journal.stepsLeft--;
      await this.journal.apply({ name, origin, run: {} }).catch((error: unknown) => this.stop(name, error));
    }
  }

  // --- polls and suspension ---

  private get isBusy(): boolean {
    return [...this.open].some((operation) => operation.isBusy());
  }

  private usage(): Usage {
    const { result } = this.task;
    return new Usage(result && this.tracker.track(result));
  }

  /** Nothing can be delivered, and no request is in flight. */
  private waitForBroker(): void {
    const { journal } = this;
    const waits = [...this.open].filter(({ phase }) => phase === 'waiting');
    const due = this.ready[0]?.sequence ?? Infinity;
    if (due <= journal.known && !this.gate.checksBefore(due)) return;
    if (this.gate.unchecked.size > 0) return this.awaitChecks();
    if (waits.length === 0 && this.held.size === 0 && !journal.hasGap) return;
    if (!this.passesGate(journal.known + 1)) return;
    const usage = this.usage();
    const listed = usage.listed(waits);
    const receivers = listed.filter(({ kind }) => kind === 'signal' || kind === 'select').map(({ name }) => name);
    const key = JSON.stringify([journal.known, receivers]);
    const untilPoll = this.lastPoll.time + pollInterval - performance.now();
    const mayTakeSignal = journal.signalAvailable && receivers.length > 0 && key !== this.lastPoll.key;
    const isBehind = journal.hasGap || waits.some(({ step }) => hasEnded(step!));
    const isBusy =
      this.isBusy || listed.some(({ step }) => step!.state === 'pending' && (step!.retryDelay ?? 0) <= localBackoffMax);
    if (!isBusy && this.missesBranches(false)) return this.stop('', new Release());
    const isBlocked = !isBusy && usage.needsAny(waits);
    const isCancelled = this.task.cancelReason !== undefined;
    const hasOtherWork = !isCancelled && usage.hasOtherWork(waits);
    if (!isBlocked) this.deadlines.suspension = undefined;
    const suspends = isBlocked && !(hasOtherWork && this.postpone('suspension', otherWorkMax));
    if (mayTakeSignal || isBehind || (!suspends && untilPoll <= 0 && !isCancelled)) {
      return void this.poll(key, receivers, receivers.length > 0 ? this.failures.caught() : []);
    }
    if (!suspends) return this.scheduleIn(untilPoll > 0 ? untilPoll : pollInterval);
    const names = listed.map(({ name }) => name);
    // Without a timer or I/O, the other promise can only be a lock or a queue that a step releases.
    if (hasOtherWork && this.tracker.hasStartedIo) {
      const problem = `the handler also awaits a timer or I/O, which a suspension would discard; limit a wait with step.select, and move other work into step.run or step.map`;
      return this.stop(names[0]!, new PenstockError('INVALID_ARGUMENT', problem));
    }
    const caught = this.failures.caught();
    const state = JSON.stringify([journal.known, names]);
    if (journal.canHold && !isCancelled && state !== this.lastHold) {
      this.lastHold = state;
      return void this.poll(key, names, caught, true);
    }
    if (caught.length > 0 || this.markers.size > 0) return void this.poll(key, receivers, caught);
    this.settleLog();
    this.keepOutput();
    this.halt = new Suspended(names);
    this.endIfIdle();
  }

  private async poll(key: string, waits: string[], handled: string[], hold = false): Promise<void> {
    this.fetching = true;
    const [first] = this.open;
    try {
      await this.recordRaces();
      await this.journal.poll(waits, handled, hold);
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
    if (this.journal.requestsInFlight > 0 || this.isBusy) return;
    if (this.onFinished !== undefined) this.onFinished();
    else if (this.task.interrupt !== undefined) this.task.interrupt(this.halt!);
    else for (const { reject } of this.open) reject(this.halt);
  }
}
