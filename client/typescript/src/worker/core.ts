// What a worker decides, without threads, clock or network: how many tasks to ask for, what to tell the broker, what has
// timed out, what to hand back. Session does as it says.
//
// A task is ours from its delivery until its outcome is decided. A handler that still runs by then (its time was up, its
// lease is lost, the worker ends) is given up: its result is ignored, and it keeps its slot until it ends or is found stuck.
import { decodeTaskStart, encodeTaskOutcome, type HeldTaskInit, type Refusal } from '../gen/messages';
import { backoff } from '../rpc/pause';
import { noBytes, Reader, Writer, type Wide } from '../wire';
import type { Claims } from './claims';
import type { Completions } from './completions';
import { Confirmations } from './confirmations';
import { Outbox, partBytes, type Checkpoint, type Lease, type Outcome } from './outbox';
import { timeoutMessage, type CancelReason } from './outcomes';
import { Prefetch } from './prefetch';
import {
  defaultLimits,
  outcomeDead,
  outcomeDone,
  type AttemptName,
  type CoreOptions,
  type Limits,
  type ToMain,
} from './protocol';

/** That a request may ask for. */
const creditMax = 10_000;
/**
 * After so many short runs in a row the next is expected to be short, too: its start waits for a while, and mostly travels
 * with its outcome. Not sooner: of a task that ends its worker again and again the broker must know that it has begun.
 */
const shortRuns = 16;
const shortRun = 20;
const startWait = 100;
/** A task that waits here for so long may start sooner elsewhere. */
const waitMax = 1000;
const frameBytes = 1 << 20;
/** The lowest limits.message that a broker can have. */
const safeFrameBytes = 128 << 10;
/** Stands for the Hello where a frame's number is expected. */
const helloFrame = 0;
/** A stream that ends sooner counts as a failure, but the backoff for those stays well within the session grace of 3 s. */
const stableTime = 1000;
const flapsMax = 4;
/** The longest backoff of a worker that has tasks or drains: its session lasts only for a grace period. */
export const pauseWithTasks = 500;
/** A busy worker sends one `settled` message for at least this many outcomes. */
const settledBatch = 16;

export interface Delivery extends AttemptName {
  lease: Lease;
  runTimeout: number;
  lastAttempt: boolean;
}

/** A delivery, from its coming until the main thread has given its place back. */
interface Run extends Delivery {
  index: number;
  /** Its outcome is not decided. */
  ours: boolean;
  start: number | undefined;
  deadline: number;
  /** When it could have begun, had there been a slot. */
  waitingSince: number;
  logBytes: number;
  stuck: boolean;
  /** Its slot was given to other tasks. */
  replaced: boolean;
  percent: number;
  text: string;
  checkpoint: Checkpoint | undefined;
  /** Those of its checkpoints, each of which refers to a prefix. */
  followUps: Writer | undefined;
}

/** A handler to be asked to end. */
export interface Cancel {
  index: number;
  reason: CancelReason;
}

const released = Uint8Array.of(50, 2, 8, 0);
const interrupted = Uint8Array.of(50, 2, 8, 1);
const cancelled = Uint8Array.of(58, 0);

export class WorkerCore {
  limits: Limits = defaultLimits;
  draining = false;
  /** Tasks in the main thread's queue were taken back since this was last set to false. */
  tookBack = false;
  /** The broker has credit that this busy worker cannot serve. Only a new stream revokes credit. */
  wantsNewStream = false;
  /** For the main thread; the session takes them out. */
  readonly messages: ToMain[] = [];
  private readonly outbox: Outbox;
  /** Last attempts whose handlers run only once the broker has recorded their start. */
  private readonly unconfirmed = new Confirmations<Run>();
  private readonly prefetch: Prefetch;
  private readonly runs: (Run | undefined)[] = [];
  private readonly freePlaces: number[];
  private readonly tasks = new Map<string, Run>();
  private readonly waiting = new Set<Run>();
  private lease: number;
  private connected = false;
  private drainingTold = false;
  private failures = 0;
  private flaps = 0;
  private welcomeTime: number | undefined;
  private lastSent = 0;
  /** Granted, and not delivered yet. */
  private outstanding = 0;
  private readonly outstandingTypes = new Map<string, number>();
  private readonly heldTypes = new Map<string, number>();
  /** Started runs, and those of them whose outcome was decided without them. */
  private started = 0;
  private givenUp = 0;
  private stuckChanged = false;
  private everStuck = false;
  /** The ids of tasks whose run has ended while a timed-out step body continues. */
  private readonly stuckSteps: string[] = [];
  private starts: Run[] = [];
  private startsDue = 0;
  private shortRunsInRow = 0;
  private nextDeadline = Infinity;
  /** The main thread does not begin what it could. */
  private stalled = false;
  /** A slot came free that no outcome tells of. */
  private creditDue = false;
  private nextSequence = 0;
  private settledSequence = 0;

  constructor(
    private readonly options: CoreOptions,
    private readonly claims: Claims,
    private readonly completions: Completions,
  ) {
    this.outbox = new Outbox(
      (taskId, text) => this.messages.push({ kind: 'notice', text, fields: { taskId } }),
      completions,
      (outcome, message) => this.failOutcome(outcome, message, true),
    );
    this.lease = options.lease;
    this.prefetch = new Prefetch(options.prefetch, options.prefetchMost);
    this.freePlaces = Array.from({ length: claims.size }, (_, index) => claims.size - 1 - index);
  }

  /** Handlers that run, given up or not, without those whose slots were replaced. */
  get running(): number {
    return this.started;
  }

  /** All outcomes are safe with the broker. */
  get settled(): boolean {
    return this.outbox.settled;
  }

  /** Besides, no task is ours any more. */
  get idle(): boolean {
    return this.tasks.size === 0 && this.settled;
  }

  /** Something waits for an acknowledgement, so it must not be late. */
  get awaitsAcknowledgement(): boolean {
    return this.unconfirmed.size > 0 || this.outbox.deaths.size > 0;
  }

  get hasTimedOutHandlers(): boolean {
    return this.runs.some((run) => run?.stuck);
  }

  get stuck(): number {
    return this.runs.filter((run) => run?.replaced).length;
  }

  /** Some attempt is still within its run timeout. */
  hasTimeLeft(now: number): boolean {
    return [...this.tasks.values()].some(({ start, deadline }) => start !== undefined && deadline > now);
  }

  // --- the connection ---

  /** What a Hello tells of tasks held from before. */
  held(): HeldTaskInit[] {
    const held = new Map<string, HeldTaskInit>();
    // A task whose outcome is not acknowledged counts as held, or the broker would give it to somebody else.
    for (const { id, lease, duration } of this.outbox.outcomes()) {
      held.set(id, { taskId: id, fencingToken: tokenOf(lease), started: duration > 0 });
    }
    for (const run of this.tasks.values()) {
      held.set(run.id, { taskId: run.id, fencingToken: tokenOf(run.lease), started: this.hasBegun(run) });
      this.unconfirmed.sent(run, helloFrame);
    }
    return [...held.values()];
  }

  onWelcome(
    resumed: boolean,
    lease: number,
    lost: readonly string[],
    toCancel: readonly string[],
    now: number,
  ): Cancel[] {
    this.connected = true;
    this.failures = 0;
    this.welcomeTime = now;
    this.wantsNewStream = false;
    this.lease = lease;
    this.lastSent = now;
    this.outstanding = 0;
    this.outstandingTypes.clear();
    this.drainingTold = false;
    this.outbox.repeat();
    const cancels = resumed ? [] : this.onSessionLost();
    for (const id of lost) {
      this.outbox.forget(id, true);
      this.denyDeath(id);
      this.lose(id, cancels);
    }
    this.outbox.repeatReports();
    for (const run of this.tasks.values()) {
      if (run.percent !== 0 || run.text !== '' || run.checkpoint !== undefined) this.tellProgress(run, run.checkpoint);
    }
    // The last change of the list may have been lost with the stream.
    this.stuckChanged ||= this.everStuck;
    for (const id of toCancel) this.onCancelled(id, cancels);
    this.confirmStarts(helloFrame, now);
    return cancels;
  }

  onDisconnected(): void {
    this.connected = false;
  }

  /** The session has ended without us: everything was given to others. */
  onSessionLost(): Cancel[] {
    const cancels: Cancel[] = [];
    for (const id of [...this.tasks.keys()]) this.lose(id, cancels);
    this.settleDeaths(Infinity, false);
    this.outbox.clear();
    this.starts = [];
    return cancels;
  }

  reconnectPause(now: number): number {
    const { welcomeTime } = this;
    this.welcomeTime = undefined;
    this.failures++;
    const bounds = { ...this.options.reconnect };
    if (this.draining || !this.idle) bounds.max = pauseWithTasks;
    if (welcomeTime === undefined) return backoff(bounds, this.failures);
    this.flaps = now - welcomeTime < stableTime ? Math.min(this.flaps + 1, flapsMax) : 0;
    return backoff(bounds, this.flaps);
  }

  /** Writes the last request of a stream that is about to be replaced, and returns its frame number. */
  writeLastRequest(w: Writer): number {
    this.wantsNewStream = false;
    this.connected = false;
    return this.outbox.writeNumber(w);
  }

  // --- from the broker ---

  /** The place of the task; undefined: it is not wanted, and goes back. */
  onDelivery(task: Delivery, now: number, cancels: Cancel[]): number | undefined {
    this.outstanding = Math.max(0, this.outstanding - 1);
    const limited = this.isLimited(task.type);
    if (limited) add(this.outstandingTypes, task.type, -1);
    // Delivered while we believe to hold it: it was taken from us in between.
    this.lose(task.id, cancels);
    const index = this.draining ? undefined : this.freePlaces.pop();
    const run: Run = {
      id: task.id,
      lease: task.lease,
      queue: task.queue,
      type: task.type,
      attempt: task.attempt,
      maxAttempts: task.maxAttempts,
      runTimeout: task.runTimeout,
      lastAttempt: task.lastAttempt,
      index: index ?? -1,
      ours: true,
      start: undefined,
      deadline: Infinity,
      waitingSince: now + (this.options.batchWaits.get(task.type) ?? 0),
      logBytes: 0,
      stuck: false,
      replaced: false,
      percent: 0,
      text: '',
      checkpoint: undefined,
      followUps: undefined,
    };
    if (index === undefined) {
      this.report(run, released, 0, released.length, false, 0);
      return undefined;
    }
    if (limited) add(this.heldTypes, task.type, 1);
    this.runs[index] = run;
    this.tasks.set(run.id, run);
    this.waiting.add(run);
    this.claims.offer(index);
    return index;
  }

  /** Comes after the refusals of the same response. */
  onAcknowledged(frame: number, now: number): void {
    this.outbox.acknowledged(frame);
    if (this.unconfirmed.size > 0) this.confirmStarts(frame, now);
    if (this.outbox.deaths.size > 0) this.settleDeaths(frame, true);
    if (this.options.reportInvalid) this.reportSettled();
  }

  /** Returns whether the refusal has failed an attempt. */
  onInvalid({ taskId, fencingToken, message, permanent }: Refusal): boolean {
    const outcome = this.findOutcome(taskId, fencingToken);
    // The broker rejects an oversized checkpoint in the same way, but that does not fail the attempt.
    if (!outcome?.sent || /^(checkpoint|follow_ups)/.test(message)) return false;
    this.failOutcome(outcome, message, permanent);
    return true;
  }

  onStale(id: string, token: Wide, cancels: Cancel[]): void {
    const outcome = this.findOutcome(id, token);
    if (outcome !== undefined) this.outbox.count(outcome, 'lost');
    this.denyDeath(id);
    const run = this.tasks.get(id);
    if (run !== undefined && tokenOf(run.lease) === token) this.lose(id, cancels);
  }

  onCancelled(id: string, cancels: Cancel[]): void {
    this.denyDeath(id);
    const run = this.tasks.get(id);
    if (run === undefined) return;
    if (this.takeBack(run, cancelled)) return;
    cancels.push({ index: run.index, reason: 'cancelled' });
  }

  // --- from the main thread ---

  /** Handlers have begun: how many is in Claims. */
  onStarts(): void {
    for (const run of this.waiting) this.hasBegun(run);
    this.stalled = false;
  }

  /**
   * `handlerTime` excludes the waits between the threads. On a busy machine those would make short runs seem long, and
   * reporting their starts would then add further waits.
   */
  onFinish(
    index: number,
    kind: number,
    bytes: Uint8Array,
    from: number,
    to: number,
    now: number,
    handlerTime: number,
  ): void {
    const run = this.runs[index]!;
    this.hasBegun(run);
    this.prefetch.onFinish(now);
    this.stalled = false;
    if (!run.replaced) this.started--;
    if (run.lastAttempt) this.unconfirmed.delete(run);
    if (kind === outcomeDead) this.expectDeath(run);
    if (run.ours) {
      const duration = Math.max(now - run.start!, 0.001);
      this.shortRunsInRow = handlerTime < shortRun ? Math.min(this.shortRunsInRow + 1, shortRuns) : 0;
      this.claims.wantsStarts = this.shortRunsInRow < shortRuns;
      this.report(run, bytes, from, to, kind === outcomeDone, duration);
      this.tasks.delete(run.id);
    } else {
      if (kind === outcomeDone) this.completions.add(run.type, 'lost', now - run.start!);
      if (!run.replaced) this.givenUp--;
      this.stuckChanged ||= run.stuck;
      this.creditDue = true;
    }
    this.nextSequence++;
    this.freePlace(run);
  }

  /** Gives the worker slot of a handler that was given up to other tasks. It keeps the slot of its type. */
  onStuck(index: number): void {
    const run = this.runs[index]!;
    this.stuckChanged ||= !run.stuck;
    run.stuck = true;
    run.replaced = true;
    this.started--;
    this.givenUp--;
    this.stalled = false;
    this.creditDue = true;
  }

  onStuckStep(id: string, type: string, running: boolean): void {
    if (this.isLimited(type)) add(this.heldTypes, type, running ? 1 : -1);
    if (running) this.stuckSteps.push(id);
    else this.stuckSteps.splice(this.stuckSteps.indexOf(id), 1);
    this.stuckChanged = true;
  }

  /** The main thread has found that a task in its queue was taken back. */
  onDropped(index: number): void {
    this.stalled = false;
    this.creditDue = true;
    this.freePlace(this.runs[index]!);
  }

  onRunTimeout(index: number, timeout: number, now: number): void {
    const run = this.runs[index];
    if (run === undefined || !run.ours || !this.hasBegun(run)) return;
    run.deadline = now + timeout;
    this.nextDeadline = Math.min(this.nextDeadline, run.deadline);
  }

  onProgress(index: number, percent: number, text: string): void {
    const run = this.runs[index];
    if (run === undefined || !run.ours) return;
    run.percent = percent >= 0 ? Math.min(percent, 100) : 0;
    run.text = text;
    this.tellProgress(run, undefined);
  }

  onCheckpoint(index: number, state: Uint8Array, newFollowUps?: Uint8Array): void {
    const run = this.runs[index];
    if (run === undefined || !run.ours) return;
    if (newFollowUps !== undefined) (run.followUps ??= new Writer()).copy(newFollowUps);
    run.checkpoint = { state, followUps: run.followUps?.written() ?? noBytes };
    this.tellProgress(run, run.checkpoint);
  }

  onLog(index: number, time: number, line: string): void {
    const run = this.runs[index];
    // One line more than is kept, for the broker to see that some are missing.
    if (run === undefined || !run.ours || run.logBytes > this.limits.log) return;
    run.logBytes += Buffer.byteLength(line) + 16;
    this.outbox.addLog(run.id, run.lease, time, line);
  }

  // --- time ---

  /** Attempts whose time is up fail, though their handlers keep their slots. What has waited for long goes back. */
  onTime(now: number): Cancel[] {
    const cancels: Cancel[] = [];
    this.onStartsByTime();
    if (now >= this.nextDeadline) {
      this.nextDeadline = Infinity;
      for (const run of this.tasks.values()) {
        if (run.deadline > now) {
          this.nextDeadline = Math.min(this.nextDeadline, run.deadline);
          continue;
        }
        if (!this.claims.timeOut(run.index)) continue;
        if (run.lastAttempt) this.expectDeath(run);
        const w = new Writer();
        const message = timeoutMessage(run.runTimeout);
        encodeTaskOutcome(w, { failed: { error: { type: 'timeout', message } } });
        this.report(run, w.buffer, 0, w.pos, false, now - run.start!);
        this.giveUp(run, true);
        cancels.push({ index: run.index, reason: 'timeout' });
      }
    }
    let surplus = 0;
    for (const run of this.waiting) if (now - run.waitingSince >= waitMax) surplus++;
    if (surplus > 0) {
      this.prefetch.reset();
      this.stalled = true;
      for (const run of [...this.waiting].slice(this.prefetch.least)) {
        if (this.takeBack(run, released) && this.outstanding > 0) this.wantsNewStream = true;
      }
    }
    return cancels;
  }

  /** When onTime or a request has something to do by itself. */
  nextTime(now: number): number {
    let next = this.connected ? this.lastSent + this.lease / 3 : Infinity;
    next = Math.min(next, this.nextDeadline);
    if (this.starts.length > 0 && this.connected) next = Math.min(next, this.startsDue);
    // The main thread tells of what it begins, but not while runs are short.
    if (this.waiting.size > 0) next = Math.min(next, now + (this.claims.wantsStarts ? waitMax / 4 : startWait));
    return next;
  }

  // --- the end ---

  /** Takes no more tasks. What has not begun goes back. */
  drain(): void {
    if (this.draining) return;
    this.draining = true;
    for (const run of [...this.waiting]) this.takeBack(run, released);
  }

  runningTasks(): Cancel[] {
    return [...this.tasks.values()].map(({ index }) => ({ index, reason: 'shutdown' }));
  }

  /** Running tasks that have not ended go back without using an attempt. */
  handBackRunning(): void {
    for (const run of [...this.tasks.values()]) {
      const called = !this.unconfirmed.has(run);
      const outcome = called ? interrupted : released;
      this.report(run, outcome, 0, outcome.length, false, 0);
      this.giveUp(run, called);
    }
  }

  // --- requests ---

  wantsRequest(now: number): boolean {
    if (!this.connected) return false;
    // Credit alone is worth a message when a fair part has gathered; else it travels with the outcomes that freed it.
    const credit = this.freeCredit();
    return (
      !this.outbox.empty ||
      (this.starts.length > 0 && now >= this.startsDue) ||
      this.stuckChanged ||
      this.draining !== this.drainingTold ||
      now - this.lastSent >= this.lease / 3 ||
      (credit > 0 && (this.creditDue || this.outstanding === 0 || credit * 4 >= this.capacity))
    );
  }

  /** Writes as much of what there is to tell as fits one WorkRequest. */
  writeRequest(w: Writer, now: number): void {
    const limit = this.limits.message;
    const target = limit === Infinity ? safeFrameBytes : Math.min(limit, frameBytes);
    this.lastSent = now;
    const credit = this.freeCredit();
    this.outstanding += credit;
    this.creditDue = false;
    if (credit > 0) {
      w.tag(16);
      w.varint(credit);
    }
    if (credit > 0 || !this.draining) this.writeTypeCredits(w);
    if (this.stuckChanged) {
      this.everStuck = true;
      for (const id of [...this.runs.flatMap((run) => (run?.stuck ? run.id : [])), ...this.stuckSteps]) {
        w.tag(82);
        w.string(id, 'taskId');
      }
      w.tag(88);
      w.varint(1);
      this.stuckChanged = false;
    }
    if (this.draining) {
      w.tag(96);
      w.varint(1);
    }
    this.drainingTold = this.draining;
    const numbered = this.writeStarts(w, target);
    this.outbox.write(w, target, limit, numbered);
  }

  /** True: one of them waits for the frame's acknowledgement. */
  private writeStarts(w: Writer, target: number): boolean {
    let numbered = false;
    let count = 0;
    for (const run of this.starts) {
      if (w.pos + partBytes > target) break;
      count++;
      // What has ended meanwhile tells its start with its outcome.
      if (!run.ours) continue;
      w.tag(34);
      const at = w.begin();
      w.copy(run.lease);
      w.end(at);
      if (!this.unconfirmed.has(run)) continue;
      this.unconfirmed.sent(run, this.outbox.frameNumber);
      numbered = true;
    }
    this.starts = this.starts.slice(count);
    return numbered;
  }

  private confirmStarts(frame: number, now: number): void {
    const runs = this.unconfirmed.takeUpTo(frame);
    for (const run of runs) this.startClock(run, now);
    if (runs.length > 0) this.messages.push({ kind: 'confirmed', indexes: runs.map(({ index }) => index) });
  }

  private findOutcome(id: string, token: Wide): Outcome | undefined {
    return this.outbox.outcomes().find((each) => each.id === id && tokenOf(each.lease) === token);
  }

  private failOutcome(outcome: Outcome, message: string, permanent: boolean): void {
    this.outbox.count(outcome, 'failed');
    const { id, sequence } = outcome;
    const { queue, type, attempt, maxAttempts } = outcome.task;
    const dead = permanent || attempt >= maxAttempts;
    this.messages.push({ kind: 'refused', task: { id, queue, type, attempt, maxAttempts }, message, dead });
    if (!this.options.reportInvalid) return;
    this.messages.push({ kind: 'invalid', id, sequence, message, permanent });
    // Only the main thread knows whether this was the last attempt. If it was not, the confirmation is ignored.
    this.outbox.deaths.add(id);
    this.outbox.deaths.sent(id, this.outbox.frameOf(outcome));
  }

  private reportSettled(): void {
    const sequence = this.outbox.oldest?.sequence ?? this.nextSequence;
    if (sequence - this.settledSequence < (this.idle ? 1 : settledBatch)) return;
    this.settledSequence = sequence;
    this.messages.push({ kind: 'settled', sequence });
  }

  private expectDeath({ id, ours }: Run): void {
    if (!this.options.confirmDeaths) return;
    if (ours) this.outbox.deaths.add(id);
    else this.messages.push({ kind: 'death', id, confirmed: false });
  }

  private denyDeath(id: string): void {
    if (this.outbox.deaths.delete(id)) this.messages.push({ kind: 'death', id, confirmed: false });
  }

  private settleDeaths(frame: number, confirmed: boolean): void {
    for (const id of this.outbox.deaths.takeUpTo(frame)) this.messages.push({ kind: 'death', id, confirmed });
  }

  private writeTypeCredits(w: Writer): void {
    if (this.draining || this.stalled) return;
    for (const [type, limit] of this.options.typeLimits) {
      const room = limit - (this.heldTypes.get(type) ?? 0) - (this.outstandingTypes.get(type) ?? 0);
      if (room <= 0) continue;
      w.tag(26);
      const at = w.begin();
      w.tag(10);
      w.string(type, 'type');
      w.tag(16);
      w.varint(room);
      w.end(at);
      add(this.outstandingTypes, type, room);
    }
  }

  private get capacity(): number {
    return this.options.concurrency + this.prefetch.value;
  }

  private freeCredit(): number {
    if (this.draining || this.stalled) return 0;
    const free = this.capacity - this.tasks.size - this.givenUp - this.outstanding;
    return Math.min(Math.max(free, 0), creditMax, this.freePlaces.length);
  }

  private isLimited(type: string): boolean {
    return this.options.typeLimits.has(type);
  }

  /** Whether its handler has begun, which the main thread may have said in Claims alone. */
  private hasBegun(run: Run): boolean {
    if (run.start !== undefined) return true;
    const start = this.claims.startOf(run.index);
    if (start === undefined) return false;
    this.waiting.delete(run);
    this.started++;
    run.start = start;
    if (run.lastAttempt) this.unconfirmed.add(run);
    else this.startClock(run, start);
    const due = this.shortRunsInRow >= shortRuns && !run.lastAttempt ? start + startWait : start;
    this.startsDue = this.starts.length === 0 ? due : Math.min(this.startsDue, due);
    this.starts.push(run);
    return true;
  }

  private startClock(run: Run, start: number): void {
    run.start = start;
    if (run.runTimeout === 0) return;
    run.deadline = start + run.runTimeout;
    this.nextDeadline = Math.min(this.nextDeadline, run.deadline);
  }

  private onStartsByTime(): void {
    for (const run of this.waiting) this.hasBegun(run);
  }

  /** Takes a task back that has not begun, and reports it. False: it has begun. */
  private takeBack(run: Run, outcome: Uint8Array | undefined): boolean {
    if (this.hasBegun(run) || !this.claims.takeBack(run.index)) {
      this.hasBegun(run);
      return false;
    }
    this.tookBack = true;
    this.waiting.delete(run);
    this.tasks.delete(run.id);
    if (outcome === undefined) run.ours = false;
    else this.report(run, outcome, 0, outcome.length, false, 0);
    return true;
  }

  private lose(id: string, cancels: Cancel[]): void {
    const run = this.tasks.get(id);
    if (run === undefined) return;
    this.outbox.forget(id, false);
    if (this.takeBack(run, undefined)) return;
    this.giveUp(run, false);
    cancels.push({ index: run.index, reason: 'lease_lost' });
  }

  /** Ends our holding of a task whose handler goes on. */
  private giveUp(run: Run, stuck: boolean): void {
    run.ours = false;
    this.unconfirmed.delete(run);
    run.stuck = stuck;
    run.deadline = Infinity;
    this.stuckChanged ||= stuck;
    this.givenUp++;
    this.tasks.delete(run.id);
  }

  private report(run: Run, bytes: Uint8Array, from: number, to: number, done: boolean, duration: number): void {
    run.ours = false;
    const checkpoint = done ? undefined : run.checkpoint;
    const { lease, percent, text } = run;
    const reported = percent !== 0 || text !== '' || checkpoint !== undefined;
    const uncounted = done ? run.type : undefined;
    const sequence = this.nextSequence;
    this.outbox.addOutcome(
      {
        id: run.id,
        task: run,
        sequence,
        uncounted,
        sent: false,
        lease,
        bytes,
        from,
        to,
        duration,
        lastReport: reported ? { lease, percent, text, checkpoint } : undefined,
      },
      done,
    );
  }

  private tellProgress(run: Run, checkpoint: Checkpoint | undefined): void {
    this.outbox.setProgress(run.id, run.lease, run.percent, run.text, checkpoint);
  }

  private freePlace(run: Run): void {
    if (this.isLimited(run.type)) add(this.heldTypes, run.type, -1);
    this.runs[run.index] = undefined;
    this.claims.free(run.index);
    this.freePlaces.push(run.index);
  }
}

function tokenOf(lease: Lease): Wide {
  const bytes = Buffer.from(lease);
  return decodeTaskStart(new Reader(bytes), bytes.length).fencingToken;
}

function add(counts: Map<string, number>, type: string, by: number): void {
  counts.set(type, Math.max(0, (counts.get(type) ?? 0) + by));
}
