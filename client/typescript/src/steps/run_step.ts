// Executes the body of a `run` step and stores its outcome, or replays a stored one.
import { invalidField, PenstockError, shown } from '../errors';
import type * as api from '../gen/messages';
import { encodeValue } from '../payload';
import { showMillis } from '../span';
import { performance, settlesWithin } from '../timers';
import { baseTypesOf, nameOf, reportError } from '../worker/error_report';
import { Release } from '../worker/outcomes';
import type { Limits } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';
import { StepInterrupted, Suspended } from './errors';
import { copyResponseBody } from './failures/response_body';
import { restoreError, takeSnapshot } from './failures/snapshot';
import type { Journal } from './journal';
import { ApplicationError, type Action, type Operation } from './operation';
import { isPostponement, retryAfter, toRunSettings, type RunSettings } from './run_options';
import { decodeResult } from './results';
import { scopes, type Scope } from './scope';
import type { StepAttempt, StepOptions } from './types';

/** How long a body has after its timeout to react to its signal. */
const stuckGrace = 1000;
const snapshotBytesMax = 256 << 10;

export type Body = (attempt?: StepAttempt) => unknown;

export class RunStep implements Action {
  private readonly settings: RunSettings | undefined;
  /** What this run has stored. */
  private outcome: Pick<api.Step, 'result' | 'followUps'> | undefined;
  /** The body that last timed out. */
  private previousBody: Promise<unknown> | undefined;

  constructor(
    private readonly task: TaskContext,
    private readonly journal: Journal,
    private readonly limits: Limits,
    private readonly body: Body,
    options: StepOptions | undefined,
  ) {
    if (typeof body !== 'function') throw invalidField('body', `must be a function, got ${shown(body)}`);
    this.settings = options === undefined ? undefined : toRunSettings(options);
  }

  /** Makes one attempt. */
  async apply(operation: Operation): Promise<api.Step> {
    const { name, origin } = operation.header;
    if (this.previousBody !== undefined) {
      // The broker holds the next run until the stuck body has ended.
      if (!(await settlesWithin(this.previousBody, stuckGrace))) throw new Suspended([name]);
      if (this.task.cancelReason !== undefined) throw this.task.signal.reason;
    }
    const waiting = await this.announce(operation);
    if (waiting !== undefined) return waiting;
    this.task.output?.restartStep(name);
    const attempt = (operation.step?.attempts ?? 0) + 1;
    const start = performance.now();
    const store = (run: api.ApplyStepRequestRunInit): Promise<api.Step> =>
      this.journal.apply({ name, origin, run: { ...run, duration: Math.round(performance.now() - start) } });
    const scope: Scope = { operation };
    let value: unknown;
    try {
      value = await this.callBody(name, scope, attempt);
      if (scope.pendingFollowUps !== undefined) await Promise.all(scope.pendingFollowUps);
      if (this.task.transfers !== undefined) await this.task.transfers.flushStep(scope);
    } catch (error) {
      scope.failed = true;
      if (this.task.cancelReason !== undefined) throw new ApplicationError(error);
      operation.failure = { error };
      await copyResponseBody(error);
      if (this.settings?.once && isPostponement(error)) await this.journal.apply({ name, origin, start: {} });
      return store(this.describeFailure(error, attempt));
    }
    scope.returned = true;
    operation.failure = undefined;
    const followUps = scope.followUps?.first(Infinity) ?? [];
    this.task.scheduler!.keepOutput();
    return store((this.outcome = { result: this.encodeResult(value), followUps }));
  }

  async read(step: api.Step, operation: Operation): Promise<unknown> {
    if (step.state !== 'completed') {
      const interrupted = step.error?.type === 'interrupted' && !step.resultOmitted && !step.result?.data.length;
      operation.failure ??= {
        error: interrupted ? new StepInterrupted(step.name) : restoreError(await this.journal.complete(step)),
      };
      return undefined;
    }
    const { result, followUps } = this.outcome ?? (await this.journal.complete(step));
    for (const spec of followUps) this.task.addFollowUp(spec);
    return decodeResult(step.name, result);
  }

  /** Stores what must precede the body. Returns the step if the body must wait for its cost. */
  private async announce(operation: Operation): Promise<api.Step | undefined> {
    const { header, spontaneous } = operation;
    const leaves = this.task.isDraining || this.task.scheduler!.missesBranches(true);
    const { once, namedCosts } = this.settings ?? {};
    const start = !leaves && (once || namedCosts) ? { once, namedCosts } : undefined;
    operation.header = { name: header.name, origin: header.origin };
    operation.spontaneous = false;
    // A correction must not overtake the next estimate.
    if (namedCosts) await this.task.costs?.flush();
    if (start || header.handled?.length || spontaneous) {
      const step = await this.journal.apply({ ...header, start: start ?? {} });
      if (start && step.retryDelay) return step;
    }
    if (leaves) throw new Release();
    return undefined;
  }

  private async callBody(name: string, scope: Scope, attempt: number): Promise<unknown> {
    const { body, settings, task } = this;
    // A function with optional parameters can be a body, so only a step with options passes an argument.
    if (settings === undefined) return scopes.run(scope, body);
    const { timeout } = settings;
    if (timeout === undefined) return scopes.run(scope, body, { attempt, signal: task.signal });
    const abort = new AbortController();
    const unlink = task.onCancel(() => abort.abort(task.signal.reason));
    const deadline = performance.now() + timeout;
    const running = new Promise((resolve) => resolve(scopes.run(scope, body, { attempt, signal: abort.signal })));
    const hasEnded = await settlesWithin(running, deadline - performance.now());
    unlink();
    // A body that blocks the event loop ends before the timer fires.
    if (hasEnded) await running;
    if (hasEnded && performance.now() <= deadline) return running;
    const { stuckBodies } = task.scheduler!;
    stuckBodies.add(running);
    this.previousBody = Promise.allSettled([running]).then(() => stuckBodies.delete(running));
    const error = new PenstockError('DEADLINE_EXCEEDED', `step ${name} exceeded its timeout of ${showMillis(timeout)}`);
    abort.abort(error);
    throw error;
  }

  private describeFailure(thrown: unknown, attempt: number): api.ApplyStepRequestRunInit {
    return {
      error: { type: nameOf(thrown), message: reportError(thrown).message, baseTypes: baseTypesOf(thrown) },
      result: takeSnapshot(thrown, Math.min(snapshotBytesMax, this.limits.result / 2)),
      ...retryAfter(thrown, attempt, this.settings?.retryPolicy),
    };
  }

  private encodeResult(value: unknown): api.StepValue {
    const { bytes = '', contentType = '' } = encodeValue(value, undefined, 'result', false, true);
    const data = Buffer.from(bytes);
    if (data.length <= this.limits.result) return { data, contentType };
    throw invalidField(
      'result',
      `must be at most ${this.limits.result} bytes, got ${data.length}; store large data with task.attach, and return its TaskFile`,
    );
  }
}
