// Implements `task.emit` for one run: replay points, back pressure, and the effect of failures on the outcome.
import { PenstockError } from '../errors';
import type { ReplayPoint } from '../gen/messages';
import { Suspended } from '../steps/errors';
import type { Scope } from '../steps/scope';
import { performance, setImmediate } from '../timers';
import { hasCode } from '../upsert';
import { isInstance } from '../worker/error_report';
import { RejectError } from '../worker/outcomes';
import type { ContextLinks } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';
import { bufferBytes, OutputBuffer } from './buffer';
import { Receipt } from './receipt';
import type { SizedWrite } from './sizes';
import { encodeItem } from './value';

/** Only a handler that does not await `emit` gets this far. */
const overflowBytes = 16 << 20;
const unseenMax = 100;
/** A handler that does no I/O yields to the event loop this often, so that its output is live. */
const yieldInterval = 20;
const accepted = Promise.resolve();

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export class OutputWriter {
  /** Code outside steps waits for room. A step outcome that overtook it would change the replay points. */
  blocksHandler = false;
  private readonly buffer: OutputBuffer;
  private point: ReplayPoint = { afterSequence: 0, ordinal: 0 };
  private hasUnkeptItems = false;
  private readonly stepsWithItems = new Set<string>();
  private waiting: Receipt | undefined;
  /** The last `afterSequence` at which code outside steps has waited for room. */
  private blockedAfter: number | undefined;
  private yieldedAt = 0;
  /** No item is accepted after it, because the stream would have a gap. */
  private failure: Error | undefined;
  /** The errors that have not reached the handler. */
  private readonly unseen = new Set<Error>();
  /** The errors that reject the task if the handler throws them, because a retry would fail again. */
  private readonly overLimit = new WeakSet<Error>();
  /** Decides the outcome, whatever the handler does. */
  private fatal: Error | undefined;

  constructor(
    private readonly task: TaskContext,
    private readonly links: ContextLinks,
  ) {
    this.buffer = new OutputBuffer(task.delivery, links, {
      onAcknowledged: () => this.buffer.bytes <= bufferBytes && this.takeWaiting()?.resolve(),
      onFailure: (error) => this.onFailure(error),
    });
    task.onCancel(() => this.onCancel());
  }

  /** `body` is the scope of the step that calls it. */
  emit(value: unknown, body: Scope | undefined): Promise<void> {
    const step = body?.operation!.name;
    if (this.task.hasEnded) return this.rejectLate('its run');
    if (body?.failed) return this.rejectLate(`the attempt of step ${step}`);
    if (this.failure === undefined && this.buffer.bytes > overflowBytes + this.links.limits.result)
      this.fail(new PenstockError('RESOURCE_EXHAUSTED', 'more than 16 MiB of output is unsent; await task.emit()'));
    if (this.failure !== undefined) return this.rejected(this.failure);
    let json: string;
    try {
      this.checkOrigin(body);
      json = encodeItem(value, this.links.limits);
    } catch (error) {
      if ((error as PenstockError).limit) this.overLimit.add(error as Error);
      if (this.unseen.size < unseenMax) this.unseen.add(error as Error);
      return this.rejected(error as Error);
    }
    if (step === undefined) this.addOutsideSteps(json);
    else {
      this.stepsWithItems.add(step);
      this.buffer.add({ json, step });
    }
    return this.backPressure(step === undefined);
  }

  /** Later runs will replay the items so far that have no step. */
  keep(): void {
    if (!this.hasUnkeptItems || this.unseen.size > 0) return;
    this.hasUnkeptItems = false;
    this.buffer.add({ keep: true });
  }

  restartStep(name: string): void {
    if (this.stepsWithItems.delete(name)) this.buffer.add({ restartStep: name });
  }

  saveCheckpoint(checkpoint: SizedWrite | Promise<SizedWrite>): void {
    // An attempt that resumed from here would skip the items that are missing.
    if (this.unseen.size === 0) this.buffer.addCheckpoint(checkpoint);
  }

  /** Resolves when the writes so far are stored or dropped. */
  flush(): Promise<void> {
    return this.buffer.flush();
  }

  /** Rejects if items are missing without the handler's knowledge, because a stored step never emits them again. */
  async flushBeforeStep(): Promise<void> {
    await this.buffer.flush();
    // A parallel body may be about to await its error.
    if (this.unseen.size > 0) await nextTurn();
    this.fatal ??= [...this.unseen][0];
    if (this.fatal !== undefined) throw this.fatal;
  }

  /** Stores the remaining writes. Returns the error that replaces what the handler returned or threw, if any. */
  async finish(returned: boolean, value: unknown): Promise<Error | undefined> {
    await this.buffer.flush();
    const succeeded = returned || isInstance(value, Suspended);
    const rethrown = value === this.failure || this.overLimit.has(value as Error) ? (value as Error) : undefined;
    const error = this.fatal ?? (succeeded ? [...this.unseen][0] : rethrown);
    if (!(error instanceof PenstockError)) return error;
    const isPermanent = error.code === 'INVALID_ARGUMENT' || error.code === 'RESOURCE_EXHAUSTED';
    return isPermanent ? new RejectError(`emit: ${error.message}`, { cause: error }) : error;
  }

  /** The worker has stopped before the run. */
  discard(): void {
    this.buffer.close();
    this.fail(this.task.signal.reason as Error);
  }

  private addOutsideSteps(json: string): void {
    const afterSequence = this.task.scheduler?.delivered ?? 0;
    const ordinal = afterSequence === this.point.afterSequence ? this.point.ordinal + 1 : 1;
    this.point = { afterSequence, ordinal };
    const { kept } = this.buffer;
    if (kept !== undefined && (afterSequence - kept.afterSequence || ordinal - kept.ordinal) <= 0) return;
    this.hasUnkeptItems = true;
    this.buffer.add({ json, point: this.point });
  }

  private checkOrigin(body: Scope | undefined): void {
    const { scheduler } = this.task;
    const isUnknown = body ? body.returned : scheduler?.racesWithBody && scheduler.delivered !== this.blockedAfter;
    if (!isUnknown) return;
    const when = body ? `after its step ${body.operation!.name} has returned` : 'outside the running step';
    throw new PenstockError(
      'INVALID_ARGUMENT',
      `a callback emits ${when}, so a replay could repeat or skip the item; emit in the running step's body, or wrap the callback there with AsyncResource.bind(callback)`,
    );
  }

  private backPressure(outsideSteps: boolean): Promise<void> {
    const { bytes, sentAt } = this.buffer;
    if (bytes > bufferBytes) {
      if (this.task.cancelReason !== undefined) return this.rejected(this.task.signal.reason as Error);
      this.blocksHandler ||= outsideSteps;
      if (outsideSteps) this.blockedAfter = this.point.afterSequence;
      return (this.waiting ??= this.receipt()).promise;
    }
    if (bytes === 0 || (outsideSteps && this.task.scheduler !== undefined)) return accepted;
    const now = performance.now();
    if (now - Math.max(sentAt, this.yieldedAt) < yieldInterval) return accepted;
    this.yieldedAt = now;
    return nextTurn();
  }

  private takeWaiting(): Receipt | undefined {
    const { waiting } = this;
    if (this.blocksHandler) this.task.scheduler?.schedule();
    this.waiting = undefined;
    this.blocksHandler = false;
    return waiting;
  }

  private onFailure(error: Error): void {
    if (hasCode(error, 'ABORTED')) this.task.cancel('lease_lost');
    this.fail(error);
    this.takeWaiting()?.reject(this.failure!);
  }

  private onCancel(): void {
    const reason = this.task.signal.reason as Error;
    if (!this.task.holdsLease) {
      this.buffer.close();
      this.fail(reason);
    }
    this.takeWaiting()?.reject(reason);
  }

  private fail(error: Error): void {
    if (this.failure === undefined) this.unseen.add((this.failure = error));
  }

  private rejectLate(what: string): Promise<void> {
    const problem = `the handler called emit after ${what} had ended, so the item is not stored; await the work that emits, and pass it the signal`;
    return this.rejected(new PenstockError('FAILED_PRECONDITION', problem));
  }

  private rejected(error: Error): Promise<void> {
    const receipt = this.receipt();
    receipt.reject(error);
    return receipt.promise;
  }

  private receipt(): Receipt {
    return new Receipt((error) => this.unseen.delete(error));
  }
}
