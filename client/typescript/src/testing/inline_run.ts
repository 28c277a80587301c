// Runs the tasks of a TaskStore with a worker's handlers, on the caller's thread and in its async context.
import { PenstockError } from '../errors';
import { decodeProgressReport, decodeTaskOutcome, encodeTaskOutcome, type TaskSpec } from '../gen/messages';
import { clearTimeout, setTimeout } from '../timers';
import { noBytes, Reader, Writer } from '../wire';
import { reportError } from '../worker/error_report';
import { Executor, type Settle } from '../worker/executor';
import { timeoutVerdict, writeOutcome, type Verdict } from '../worker/outcome_bytes';
import { timeoutMessage } from '../worker/outcomes';
import { defaultLimits, outcomeDead, outcomeStopped, type ContextLinks, type ToThread } from '../worker/protocol';
import { batchSize, type Registry } from '../worker/registry';
import type { Settings } from '../worker/settings';
import { TaskContext } from '../worker/task_context';
import type { StoredTask, TaskStore } from './task_store';

/** Stops tasks that enqueue or release themselves forever. */
const extraRunsMax = 10_000;
let lastFencingToken = 0;

export class InlineRun {
  /** Of tasks that died, and of hooks. */
  readonly errors: unknown[] = [];
  private readonly executor: Executor;
  private runsLeft: number;

  constructor(
    private readonly store: TaskStore,
    private readonly registry: Registry,
    private readonly settings: Settings,
  ) {
    this.executor = new Executor(registry, settings.codecs);
    this.runsLeft = store.unfinished.size + extraRunsMax;
  }

  async untilIdle(): Promise<void> {
    for (let tasks = this.next(); tasks.length > 0; tasks = this.next()) {
      if (--this.runsLeft < 0) {
        throw new PenstockError(
          'RESOURCE_EXHAUSTED',
          `not idle after ${extraRunsMax} further runs; does '${tasks[0]!.spec.type}' enqueue or release itself forever?`,
        );
      }
      await this.attempt(tasks);
    }
  }

  /** The next task, or the next batch. Tasks for other workers stay enqueued. */
  private next(): StoredTask[] {
    const { queues = this.registry.queues, labels, concurrency } = this.settings;
    const ready = this.store.ready().filter(({ spec }) => {
      const hasLabels = Object.entries(spec.workerLabels).every(([name, value]) => labels?.[name] === value);
      return hasLabels && (queues.length === 0 || queues.includes(spec.queue));
    });
    const type = ready[0]?.spec.type;
    if (type === undefined) return [];
    const registered = this.registry.handlers.get(type);
    if (registered === undefined) {
      throw new PenstockError(
        'FAILED_PRECONDITION',
        `the worker has no handler for '${type}'; register one with handle()`,
      );
    }
    return ready
      .filter(({ spec }) => spec.type === type)
      .slice(0, registered.batch ? batchSize(registered, concurrency) : 1);
  }

  private async attempt(stored: readonly StoredTask[]): Promise<void> {
    for (const task of stored) this.store.checkDeadlines(task);
    const reported = stored.map((): TaskSpec[] => []);
    const tell = (report: ToThread): void => {
      if (report.kind === 'progress') this.store.setProgress(stored[report.index]!, report.percent, report.text);
      if (report.kind !== 'checkpoint') return;
      const { index, checkpoint, followUps = noBytes } = report;
      reported[index]!.push(...decodeProgressReport(new Reader(Buffer.from(followUps)), followUps.length).followUps);
      this.store.saveCheckpoint(stored[index]!.taskId, checkpoint, reported[index]!);
    };
    const { codecs, enqueueMiddleware, logger } = this.settings;
    const reports = { emit: this.store.emit.bind(this.store), reportCost: () => undefined };
    const files = this.store.files.calls;
    const links: ContextLinks = { tell, reports, files, limits: defaultLimits, codecs, enqueueMiddleware, logger };
    const tasks = stored.map((task, index) => {
      this.store.start(task);
      this.store.outputs.get(task.taskId)!.restart(task.attempt);
      this.store.files.onStart(task.taskId, ++lastFencingToken);
      return new TaskContext(
        {
          ...task,
          fencingToken: lastFencingToken,
          runTimeout: task.spec.runTimeout,
          hasSteps: false,
          firstStep: '',
          followUps: this.store.followUps.get(task.taskId) ?? [],
          clockOffsetMicros: 0,
        },
        index,
        links,
      );
    });
    for (const [index, { w, verdict }] of (await this.execute(tasks, links)).entries()) {
      this.store.finish(stored[index]!, decodeTaskOutcome(new Reader(w.written()), w.pos));
      await this.report(tasks[index]!, verdict);
    }
  }

  private execute(tasks: readonly TaskContext[], links: ContextLinks): Promise<{ w: Writer; verdict: Verdict }[]> {
    const settlers: Settle[] = [];
    const outcomeOf = (task: TaskContext): Promise<{ w: Writer; verdict: Verdict }> =>
      new Promise((resolve) => {
        const w = new Writer();
        const timer = setTimeout(() => {
          task.cancel('timeout');
          encodeTaskOutcome(w, {
            failed: { error: { type: 'timeout', message: timeoutMessage(task.delivery.runTimeout!) } },
          });
          resolve({ w, verdict: timeoutVerdict(task) });
        }, task.timeLeft);
        if (task.timeLeft === Infinity) clearTimeout(timer);
        settlers.push((_, returned, value) => {
          clearTimeout(timer);
          task.end();
          if (task.cancelReason === undefined) resolve({ w, verdict: writeOutcome(w, task, returned, value, links) });
        });
      });
    const outcomes = Promise.all(tasks.map(outcomeOf));
    const settle: Settle = (task, returned, value) => settlers[task.index]!(task, returned, value);
    if (this.registry.handlers.get(tasks[0]!.type)!.batch) void this.executor.runBatch(tasks, settle);
    else this.executor.run(tasks[0]!, settle);
    return outcomes;
  }

  private async report(task: TaskContext, { kind, error }: Verdict): Promise<void> {
    if (error === undefined) return;
    const notify = (event: 'failed' | 'dead'): Promise<void> =>
      this.executor.isolated(task, () =>
        this.registry.hooks.notify(event, task, error, (thrown) => this.errors.push(thrown)),
      );
    await notify('failed');
    if (kind !== outcomeDead && kind !== outcomeStopped) return;
    await notify('dead');
    const { type, message } = reportError(error);
    const problem = `task ${task.id} (${task.type}) is dead after attempt ${task.attempt}: ${type}: ${message}`;
    this.errors.push(new PenstockError('ABORTED', problem, { cause: error }));
  }
}
