import type { AsyncResource } from 'node:async_hooks';
import { withNumericCost } from '../costs/check';
import { CostReporter } from '../costs/reporter';
import { invalidField, PenstockError, shown } from '../errors';
import { byName, toTaskFile } from '../files/handle';
import { RunFiles } from '../files/run_files';
import type { FileDestination, FileSource, OpenedFile, TaskFile } from '../files/types';
import { workflowServiceApplyStep, type Delivery, type TaskSpecInit } from '../gen/messages';
import { checkOptions } from '../options';
import { OutputWriter } from '../output/writer';
import { Descendants } from '../propagation/descendants';
import * as shapes from '../shapes';
import type { Scheduler } from '../steps/scheduler';
import { scopes, type Scope } from '../steps/scope';
import { TaskSteps } from '../steps/task_steps';
import type { DurableSteps } from '../steps/types';
import { checkSpec, specOf, toSpec } from '../task_spec';
import type { PreparedTask } from '../task_definition';
import { performance } from '../timers';
import type { AnyCost, AnyTasks, NamedCosts, PayloadOf, TaskMap, TaskOptions, TaskParent } from '../task_types';
import { injectTrace } from '../tracing';
import { hasCode } from '../upsert';
import { Checkpoints } from './checkpoints';
import { taskStorage } from './current_task';
import { FollowUps } from './follow_ups';
import type { CancelReason } from './outcomes';
import type { ContextLinks, StepRequest } from './protocol';
import { TaskCancelled } from './task_cancelled';
import { cut } from './text';

const followUpPayloadMax = 1 << 20;
/** How long a cancelled task may take to store a step. */
const cancelledStepTimeout = 5000;

/** What a handler knows of its task, and may say. */
export class TaskContext<Types extends TaskMap<Types> = AnyTasks> {
  readonly #delivery: Delivery;
  readonly #links: ContextLinks;
  readonly #index: number;
  #begin: number;
  /** The `elapsed` time at which a restarted run timeout ends. */
  #timeoutEnd: number | undefined;
  #abort: AbortController | undefined;
  #cancelled: TaskCancelled | undefined;
  #followUps: FollowUps | undefined;
  /** The handler's follow-up tasks that enqueue middleware has not passed on. */
  #inMiddleware = 0;
  #enqueuedInStep = false;
  #ended = false;
  #steps: TaskSteps | undefined;
  #descendants: Descendants | undefined;
  #createdStep = false;
  #holdsLease = true;
  #output: OutputWriter | undefined;
  #costs: CostReporter | undefined;
  #checkpoints: Checkpoints | undefined;
  #cancelListeners: Set<() => void> | undefined;
  /**
   * The promise of the handler, or of its middleware while the handler is not running.
   * @internal
   */
  result: Promise<unknown> | undefined;
  /**
   * Abandons the handler, as if it had thrown `reason`.
   * @internal
   */
  interrupt: ((reason: Error) => void) | undefined;
  /**
   * The follow-up tasks that pass through enqueue middleware.
   * @internal
   */
  pendingFollowUps: Promise<unknown>[] | undefined;
  /**
   * What the handler threw before it was asked to stop.
   * @internal
   */
  declare earlyFailure?: unknown;
  /**
   * Whether the handler has called only `Promise.all`, or also a combinator that can outlast a failure or leave a branch.
   * @internal
   */
  declare branching?: 'joined' | 'independent';
  /**
   * In a batch: the async context inside this task's middleware.
   * @internal
   */
  declare batchScope?: AsyncResource;
  /**
   * Set once the handler has opened or attached a file.
   * @internal
   */
  declare transfers?: RunFiles;
  /**
   * Set once the handler has read `files`.
   * @internal
   */
  declare inputFiles?: Readonly<Record<string, TaskFile>>;

  /** @internal */
  constructor(delivery: Delivery, index: number, links: ContextLinks, begin = performance.now()) {
    this.#begin = begin;
    this.#delivery = delivery;
    this.#index = index;
    this.#links = links;
    if (delivery.followUps.length > 0) this.#followUps = new FollowUps('handler', delivery.followUps);
  }

  get id(): string {
    return this.#delivery.taskId;
  }
  get queue(): string {
    return this.#delivery.spec!.queue;
  }
  get type(): string {
    return this.#delivery.spec!.type;
  }
  get key(): string {
    return this.#delivery.spec!.key;
  }
  get group(): string {
    return this.#delivery.spec!.group;
  }
  get headers(): Readonly<Record<string, string>> {
    return this.#delivery.spec!.headers;
  }
  get tags(): readonly string[] {
    return this.#delivery.spec!.tags;
  }
  get contentType(): string {
    return this.#delivery.spec!.contentType;
  }
  /** The payload as it came. */
  get payloadBytes(): Buffer {
    return this.#delivery.spec!.payload;
  }
  /** The input files by name. */
  get files(): Readonly<Record<string, TaskFile>> {
    return (this.inputFiles ??= Object.freeze(byName(this.#delivery.spec!.files.map(toTaskFile))));
  }
  /** Which run this is, from 1. */
  get attempt(): number {
    return this.#delivery.attempt;
  }
  /** Runs it may have in all. */
  get maxAttempts(): number {
    return this.#delivery.maxAttempts;
  }
  get createTime(): Date {
    return this.#delivery.createTime!;
  }
  /** Larger than that of each delivery before: other systems can refuse what an older run writes. */
  get fencingToken(): bigint {
    return BigInt(this.#delivery.fencingToken);
  }
  /** What the attempt before saved. */
  get checkpoint(): Buffer | undefined {
    const { checkpoint } = this.#delivery;
    this.#followUps?.endRepeats();
    return checkpoint.length === 0 ? undefined : checkpoint;
  }
  /** Milliseconds until the run timeout. Each stored step restarts it. */
  get timeLeft(): number {
    return (this.#timeoutEnd ?? this.#delivery.runTimeout ?? Infinity) - this.elapsed;
  }

  /** The workflow that enqueued this task. */
  get parent(): TaskParent | undefined {
    return this.#delivery.spec!.parent;
  }

  /** Durable steps: stored results, sleeps, signals and children. */
  get step(): DurableSteps<Types> {
    return this.openSteps() as unknown as DurableSteps<Types>;
  }

  /**
   * Aborted with a TaskCancelled when the handler should end. If a step ends the run, as at a suspension, the reason is
   * the error that middleware sees. Pass it to `fetch` and similar calls.
   */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#cancelled !== undefined) this.#abort.abort(this.#cancelled);
    }
    return this.#abort.signal;
  }

  /** How far the task is, 0 to 100, for those who watch it. */
  progress(percent: number, text = ''): void {
    if (typeof percent === 'bigint' || (typeof percent === 'object' && percent !== null)) {
      throw invalidField('percent', `must be a number from 0 to 100, got ${shown(percent)}; put details into the text`);
    }
    if (!this.#ended) {
      this.#links.tell({ kind: 'progress', index: this.#index, percent, text: cut(text, 1024) });
    }
  }

  /** A line that is kept with the task. */
  log(line: string): void {
    if (!this.#ended) this.#unlessReplayed(this.#logLine(line));
  }

  /**
   * Appends a JSON value to the task's output stream. The promise resolves once the buffer has room, and the item is
   * stored before the task's outcome. If nothing awaits a call that fails, the task fails instead of completing.
   */
  emit(value: unknown): Promise<void> {
    if (this.#body?.operation!.repeats) return Promise.resolve();
    return this.#openOutput().emit(value, this.#body);
  }

  #openOutput(): OutputWriter {
    if (this.#output !== undefined) return this.#output;
    this.#output = new OutputWriter(this, this.#links);
    // The session may still be sending this checkpoint, and the broker would ignore it after the first item.
    if (!this.#ended) this.#checkpoints?.sendWithOutput();
    return this.#output;
  }

  /**
   * A checkpoint keeps the files that the broker has when it arrives, so no later file may overtake it. Only the output
   * stream confirms a checkpoint, and it accepts none from a handler with steps.
   * @internal
   */
  async flushCheckpoint(): Promise<void> {
    if (this.#checkpoints === undefined || this.hasCalledStep || this.#delivery.hasSteps) return;
    await this.#openOutput().flush();
  }

  /** Opens an input by name, or any stored file by its `TaskFile`. */
  open(file: string | TaskFile): Promise<OpenedFile> {
    return this.#openTransfers().open(file);
  }

  /** Writes the file that `open` would open to a path or a stream. */
  download(file: string | TaskFile, destination: FileDestination): Promise<TaskFile> {
    return this.#openTransfers().download(file, destination);
  }

  /**
   * Stores an output file, which replaces an earlier one with this name. Outputs are published when the task completes.
   * In a durable handler, call it in `step.run`, or else each replay uploads the file again.
   */
  attach(name: string, source: FileSource, contentType?: string): Promise<TaskFile> {
    const body = this.#body;
    return this.#openTransfers().attach(
      { name, source, contentType },
      body?.operation!.kind === 'run' ? body : undefined,
    );
  }

  #openTransfers(): RunFiles {
    return (this.transfers ??= new RunFiles(this, this.#links));
  }

  /** Corrects throttles with the amounts that were really used, such as `{ tokens: 9500 }`. Calls in one run add up. */
  reportCost(costs: NamedCosts): void {
    const count = (this.#costs ??= new CostReporter(this, this.#links)).prepare(costs);
    if (!this.#ended) return this.#unlessReplayed(count);
    this.#links.logger?.warn(
      { taskId: this.id },
      `cannot report the cost of task ${this.id}, because its run has ended`,
    );
  }

  #unlessReplayed(send: () => void): void {
    const body = this.#body;
    if (this.#delivery.hasSteps && body === undefined) this.openSteps().scheduler.log.add(send);
    else if (!body?.operation!.repeats) send();
  }

  #logLine(line: string): () => void {
    const [time, text] = [Date.now(), cut(line, this.#links.limits.logLine)];
    return () => this.#links.tell({ kind: 'log', index: this.#index, time, line: text });
  }

  /** The scope of the calling code, if that is the body of one of this task's steps. */
  get #body(): Scope | undefined {
    if (this.#steps === undefined) return undefined;
    const scope = scopes.getStore();
    return scope?.operation?.node.tracker === this.#steps.scheduler.tracker ? scope : undefined;
  }

  /** Saves a string or bytes for the next attempt, together with the follow-up tasks so far. */
  saveCheckpoint(checkpoint: string | Uint8Array): void {
    const followUps = (this.#followUps?.count ?? 0) + this.#inMiddleware;
    (this.#checkpoints ??= new Checkpoints(this, this.#links)).save(checkpoint, followUps, this.#enqueuedInStep);
  }

  /** Calls `code` with this task as `currentTask()`. In a batch, `code` also gets the async context of the task's middleware. */
  run<Result>(code: () => Result): Result {
    if (this.batchScope === undefined) return taskStorage.run(this, code);
    const scope = scopes.getStore();
    return this.batchScope.runInAsyncScope(() => (scope === undefined ? code() : scopes.run(scope, code)));
  }

  /** Enqueues a task if, and only if, this one is completed. */
  enqueue(task: PreparedTask): void;
  enqueue<Type extends keyof Types & string>(
    queue: string,
    type: Type,
    payload?: PayloadOf<Types, Type>,
    options?: TaskOptions<AnyCost>,
  ): void;
  enqueue(first: string | PreparedTask, type?: string, payload?: unknown, options?: TaskOptions<AnyCost>): void {
    if (this.#ended) {
      throw new PenstockError(
        'FAILED_PRECONDITION',
        `the attempt of task ${this.id} has ended; enqueue before the handler returns, or use a client`,
      );
    }
    if (typeof first !== 'string' && type !== undefined) {
      throw invalidField('options', 'pass the payload and options to definition.with(payload, options)');
    }
    const body = this.#steps && this.#ownerOfFollowUp();
    const { codecs } = this.#links;
    const { descendants } = this;
    const encode = (): TaskSpecInit =>
      toFollowUp(typeof first === 'string' ? toSpec(first, type!, payload, options, codecs) : specOf(first, codecs));
    if (body === undefined && this.#followUps?.isRepeat(encode)) return;
    if (descendants === undefined) return this.addFollowUp(encode());
    checkOptions(options ?? {}, shapes.taskOptions);
    const prepared = descendants.prepare(
      typeof first === 'string' ? { ...withNumericCost(options ?? {}), queue: first, type: type!, payload } : first,
      (final) => toFollowUp(specOf(final, codecs)),
      (spec) => {
        scopes.run(body ?? {}, () => this.addFollowUp(spec));
        if (body === undefined) this.#inMiddleware--;
      },
    );
    if (body === undefined) this.#inMiddleware++;
    ((body ?? this).pendingFollowUps ??= []).push(prepared);
  }

  /** The scope of the body that enqueues, or undefined for the handler's own code. */
  #ownerOfFollowUp(): Scope | undefined {
    const body = this.#body;
    if (isRunningBody(body)) {
      this.#enqueuedInStep = true;
      return body;
    }
    const current = taskStorage.getStore();
    // A batch handler has no current task, but its first step gives it a scope.
    const isHandler = current === this || (current === undefined && scopes.getStore()?.tracker !== undefined);
    if ((isHandler && !body?.returned) || !this.scheduler!.runsBody) return undefined;
    throw new PenstockError(
      'FAILED_PRECONDITION',
      "a callback without the running step's async context cannot enqueue, because a replay would lose the task; wrap the callback in the step's body with AsyncResource.bind(callback)",
    );
  }

  /**
   * Undefined without enqueue middleware.
   * @internal
   */
  get descendants(): Descendants | undefined {
    const { enqueueMiddleware } = this.#links;
    return enqueueMiddleware?.length
      ? (this.#descendants ??= new Descendants(enqueueMiddleware, (code) => this.run(code)))
      : undefined;
  }

  /** @internal */
  addFollowUp(spec: TaskSpecInit): void {
    const body = this.#body;
    if (isRunningBody(body)) (body!.followUps ??= new FollowUps('step')).add(spec);
    else (this.#followUps ??= new FollowUps('handler')).add(spec);
  }

  /** @internal */
  get hasCalledStep(): boolean {
    return Boolean(this.#steps?.names.size);
  }

  /** @internal */
  get pendingCheckpoint(): Promise<void> | undefined {
    return this.#checkpoints?.pending;
  }

  /** @internal */
  get delivery(): Delivery {
    return this.#delivery;
  }

  /** @internal */
  get index(): number {
    return this.#index;
  }

  /** @internal */
  get isLastAttempt(): boolean {
    // A new step resets the count of attempts.
    return (this.#createdStep ? 1 : this.attempt) >= this.maxAttempts;
  }

  /** @internal */
  get scheduler(): Scheduler | undefined {
    return this.#steps?.scheduler;
  }

  /** @internal */
  get output(): OutputWriter | undefined {
    return this.#output;
  }

  /** @internal */
  get costs(): CostReporter | undefined {
    return this.#costs;
  }

  /** @internal */
  get hasEnded(): boolean {
    return this.#ended;
  }

  /**
   * A cancellation or a shutdown leaves the lease with the worker until it reports an outcome.
   * @internal
   */
  get holdsLease(): boolean {
    return this.#holdsLease;
  }

  /** @internal */
  openSteps(): TaskSteps {
    if (this.#steps !== undefined) return this.#steps;
    this.#steps = new TaskSteps(this, this.#links);
    const { tracker } = this.#steps.scheduler;
    if (this.#links.steps !== undefined && !this.#ended) tracker.start();
    if (this.result !== undefined) tracker.track(this.result);
    return this.#steps;
  }

  /**
   * Returns a function that removes the listener. Unlike `signal`, this does not warn about many listeners.
   * @internal
   */
  onCancel(listener: () => void): () => void {
    (this.#cancelListeners ??= new Set()).add(listener);
    if (this.#cancelled !== undefined) listener();
    return () => this.#cancelListeners!.delete(listener);
  }

  /** @internal */
  async sendStep(request: StepRequest): Promise<Buffer> {
    const { steps } = this.#links;
    if (steps === undefined) throw new PenstockError('INVALID_ARGUMENT', 'steps need a broker; use TestBroker');
    if (this.#ended) throw new PenstockError('FAILED_PRECONDITION', `the attempt of task ${this.id} has ended`);
    if (this.#output !== undefined && request.path === workflowServiceApplyStep.path)
      await this.#output.flushBeforeStep();
    try {
      const response = await steps.send(request, this.signal).catch((error: unknown) => {
        if (error !== this.#cancelled || this.cancelReason !== 'cancelled' || request.holds) throw error;
        // The handler needs the result of a finished body to reach the `step.defer` that undoes it.
        return steps.send(request, AbortSignal.timeout(cancelledStepTimeout));
      });
      this.#createdStep ||= request.createsStep;
      return response;
    } catch (error) {
      if (hasCode(error, 'ABORTED')) this.cancel('lease_lost');
      throw error;
    }
  }

  /** @internal */
  restartTimeout(timeout: number): void {
    if (this.#ended || !this.#holdsLease) return;
    this.#timeoutEnd = this.elapsed + timeout;
    this.#links.tell({ kind: 'runTimeout', index: this.#index, timeout });
  }

  /** @internal */
  get isDraining(): boolean {
    return this.#links.draining === true;
  }

  /** @internal */
  get elapsed(): number {
    return performance.now() - this.#begin;
  }

  /** @internal */
  restartClock(): void {
    this.#begin = performance.now();
  }

  /** @internal */
  get cancelReason(): CancelReason | undefined {
    return this.#cancelled?.reason;
  }

  /** @internal */
  get followUps(): FollowUps | undefined {
    return this.#followUps;
  }

  /** @internal */
  end(): void {
    this.#ended = true;
    this.interrupt = undefined;
    const halt = this.#steps?.scheduler.halt;
    if (halt !== undefined && !this.signal.aborted) this.#abort!.abort(halt);
  }

  /** @internal */
  cancel(reason: CancelReason = 'cancelled'): void {
    if (reason === 'lease_lost' || reason === 'timeout') this.#holdsLease = false;
    this.#cancelled ??= new TaskCancelled(reason);
    this.#abort?.abort(this.#cancelled);
    this.#cancelListeners?.forEach((listener) => listener());
  }
}

function isRunningBody(scope: Scope | undefined): boolean {
  return scope?.operation?.kind === 'run' && !scope.returned;
}

function toFollowUp(spec: TaskSpecInit): TaskSpecInit {
  checkSpec(spec, followUpPayloadMax);
  if (spec.signal) throw invalidField('withSignal', 'is not allowed in a follow-up task; use a client');
  if (spec.cache) throw invalidField('cache', 'is not allowed in a follow-up task; pass { cache: null }');
  injectTrace(spec);
  return spec;
}
