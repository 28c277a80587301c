// Logs how attempts end, and calls the failed and dead hooks.
import type { TaskError } from '../gen/messages';
import { settlesWithin } from '../timers';
import { reportError, toError } from './error_report';
import type { Executor } from './executor';
import type { Hooks } from './hooks';
import type { Logger } from './logger';
import type { Verdict } from './outcome_bytes';
import { RejectError } from './outcomes';
import {
  outcomeDead,
  outcomeDone,
  outcomeInterrupted,
  outcomeStopped,
  type AttemptName,
  type ToMain,
} from './protocol';
import type { TaskContext } from './task_context';

function fieldsOf({ id, queue, type, attempt, maxAttempts }: AttemptName): Record<string, unknown> {
  return { taskId: id, queue, type, attempt, maxAttempts };
}

function nameOf(task: AttemptName): string {
  return `task ${task.id} (${task.type}), attempt ${task.attempt} of ${task.maxAttempts},`;
}

/** The frames would be the worker's, not the handler's. */
function withoutStack(error: Error): Error {
  error.stack = String(error);
  return error;
}

export class Reporter {
  /** Failures that wait for the broker's confirmation, by task id. */
  private readonly dying = new Map<string, { task: TaskContext; error: Error; failedHooks: Promise<void> }>();
  /** Attempts that fail if the broker finds their outcomes invalid, by sequence number. */
  private readonly unsettled = new Map<number, TaskContext>();
  private readonly runningHooks = new Set<Promise<void>>();
  private lastDeadHook = Promise.resolve();

  constructor(
    private readonly logger: Logger,
    private readonly logsCompletions: boolean,
    private readonly hooks: Hooks,
    private readonly executor: Executor,
  ) {}

  onVerdict(task: TaskContext, { kind, error }: Verdict): void {
    if (kind === outcomeDone && this.logsCompletions) {
      const durationMs = Math.round(task.elapsed);
      this.logger.info({ ...fieldsOf(task), durationMs }, `${nameOf(task)} completed in ${durationMs} ms`);
    }
    if (kind === outcomeInterrupted) this.onInterrupted(task);
    if (error === undefined) return;
    if (kind === outcomeStopped) {
      const fields = { ...fieldsOf(task), err: toError(reportError(error)) };
      this.logger.error(fields, `task ${task.id} (${task.type}) stopped in queue ${task.queue}`);
    } else this.logFailure(task, error, kind === outcomeDead);
    this.callHooks(task, error, kind === outcomeDead);
  }

  /** A task with a single attempt cannot run again. */
  onInterrupted(task: TaskContext): void {
    if (task.maxAttempts === 1)
      this.logFailure(task, withoutStack(new Error('a shutdown interrupted its only attempt')), true);
  }

  onRefused({ task, message, dead }: Extract<ToMain, { kind: 'refused' }>): void {
    this.logFailure(task, withoutStack(new Error(`the broker rejected the outcome: ${message}`)), dead);
  }

  private logFailure(task: AttemptName, error: Error, dead: boolean): void {
    this.logger[dead ? 'error' : 'warn'](
      { ...fieldsOf(task), willRetry: !dead, err: toError(reportError(error)) },
      `${nameOf(task)} failed in queue ${task.queue} and ${dead ? 'is dead' : 'will be retried'}`,
    );
  }

  private callHooks(task: TaskContext, error: Error, dead: boolean): void {
    const failedHooks = this.track(this.notify('failed', task, error));
    if (dead && this.hooks.lists.dead.length > 0) this.dying.set(task.id, { task, error, failedHooks });
  }

  /** Keeps an attempt that has not failed until the broker has validated its outcome. */
  retain(sequence: number, task: TaskContext): void {
    if (this.hooks.observesFailures && task.cancelReason !== 'cancelled') this.unsettled.set(sequence, task);
  }

  onInvalid({ id, sequence, message, permanent }: Extract<ToMain, { kind: 'invalid' }>): void {
    const task = this.unsettled.get(sequence);
    if (task?.id !== id) return;
    this.unsettled.delete(sequence);
    const error = permanent ? new RejectError(message) : new Error(message);
    this.callHooks(task, withoutStack(error), permanent || task.isLastAttempt);
  }

  onSettled(end: number): void {
    for (const sequence of this.unsettled.keys()) {
      if (sequence >= end) return;
      this.unsettled.delete(sequence);
    }
  }

  onDeath(id: string, confirmed: boolean): void {
    const death = this.dying.get(id);
    this.dying.delete(id);
    if (death && confirmed) void this.track(death.failedHooks.then(() => this.notify('dead', death.task, death.error)));
  }

  /** For a dead task that the broker has sent. These calls run one at a time. */
  onDeadTask(task: TaskContext, { type, message, detail }: TaskError): void {
    const error = new Error(message);
    error.name = type || error.name;
    error.stack = detail || String(error);
    this.lastDeadHook = this.track(this.lastDeadHook.then(() => this.notify('dead', task, error)));
  }

  onStuck(task: TaskContext, what: 'handler' | 'step'): void {
    const problem =
      what === 'handler'
        ? 'its handler still runs after the run timeout; pass task.signal'
        : "the body of a step still runs after its timeout; pass the body's signal";
    this.logger.warn(
      fieldsOf(task),
      `${nameOf(task)} is stuck: ${problem} to whatever it waits for, or use the option sandboxed`,
    );
  }

  /** Waits for the hooks that still run, for at most `timeout` milliseconds. */
  async drain(timeout: number): Promise<void> {
    if (await settlesWithin(Promise.all(this.runningHooks), timeout)) return;
    this.logger.warn({}, 'a failed or dead hook has not returned; stopping without it');
  }

  private notify(event: 'failed' | 'dead', task: TaskContext, error: Error): Promise<void> {
    const onError = (thrown: unknown): void => {
      this.logger.error(
        { ...fieldsOf(task), err: toError(reportError(thrown)) },
        `the ${event} hook of task ${task.id} threw`,
      );
    };
    return this.executor.isolated(task, () => this.hooks.notify(event, task, error, onError));
  }

  private track(hooks: Promise<void>): Promise<void> {
    const tracked = hooks.then(() => void this.runningHooks.delete(tracked));
    this.runningHooks.add(tracked);
    return tracked;
  }
}
