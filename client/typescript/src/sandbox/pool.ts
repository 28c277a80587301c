// The sandbox processes of a worker. They start on demand, so there is at most one in use for each slot.
import type { Logger } from '../worker/logger';
import { Release } from '../worker/outcomes';
import type { ContextLinks } from '../worker/protocol';
import type { Registry } from '../worker/registry';
import type { SandboxSettings } from '../worker/settings';
import type { TaskContext } from '../worker/task_context';
import { Child } from './child';
import type { Finished } from './protocol';

/** At shutdown a process must be gone before the session hands its task to another worker, a second later. */
const shutdownGrace = 500;

export class SandboxPool {
  private readonly all = new Set<Child>();
  private readonly idle = new Set<Child>();
  private readonly busy = new Set<Child>();
  /** Passes `Executor.durableTypes` on to new processes. */
  private readonly durableTypes = new Set<string>();

  constructor(
    private readonly settings: SandboxSettings,
    private readonly logger: Logger,
  ) {}

  /** Starts the first process, so that a module that cannot load fails the worker's start and not its tasks. */
  async start(registry: Registry): Promise<void> {
    const child = this.spawn();
    const { types, middleware } = await child.ready;
    this.idle.add(child);
    const missing = [...registry.handlers.values()].find(({ type, sandboxed }) => sandboxed && !types.includes(type));
    if (missing === undefined && middleware === registry.middleware.length) return;
    const what = missing === undefined ? 'the same middleware' : `the handler of '${missing.type}'`;
    throw new Error(`importing ${this.settings.module} does not register ${what}; register it in that module`);
  }

  /** Rejects if the process ends during the attempt, or if the attempt is cancelled before it starts. */
  async run(task: TaskContext, links: ContextLinks): Promise<Finished> {
    const child = [...this.idle].findLast(({ healthy }) => healthy) ?? this.spawn();
    this.idle.delete(child);
    this.busy.add(child);
    try {
      await child.ready;
    } catch (error) {
      if (child.terminated && !task.signal.aborted) return this.run(task, links);
      throw error;
    }
    if (!task.signal.aborted) return this.runIn(child, task, links);
    // Keep the process: if loading takes longer than the run timeout, no attempt could ever start otherwise.
    this.busy.delete(child);
    this.idle.add(child);
    throw new Release();
  }

  drain(): void {
    for (const child of this.busy) if (child.healthy && child.tasks > 0) child.send({ kind: 'drain' });
  }

  async close(): Promise<void> {
    for (const child of this.busy) child.kill();
    for (const child of this.idle) child.stop();
    this.idle.clear();
    await Promise.all([...this.all].map(({ closed }) => closed));
  }

  private async runIn(child: Child, task: TaskContext, links: ContextLinks): Promise<Finished> {
    const { killGrace, maxTasks, maxMemory } = this.settings;
    const cancel = (): void => {
      const reason = task.cancelReason!;
      child.send({ kind: 'cancel', reason });
      child.killAfter(Math.min(killGrace, reason === 'shutdown' ? shutdownGrace : Infinity), 'it ignored task.signal');
    };
    task.signal.addEventListener('abort', cancel);
    const delivery = { ...task.delivery, runTimeout: task.timeLeft };
    const state = { draining: task.isDraining, isDurable: this.durableTypes.has(task.type) };
    const finished = await child
      .run(task, { kind: 'run', delivery, index: task.index, limits: links.limits, ...state }, links)
      .finally(() => task.signal.removeEventListener('abort', cancel));
    this.busy.delete(child);
    if (finished.isDurable) this.durableTypes.add(task.type);
    const { residentBytes } = finished;
    if (task.signal.aborted || finished.hasStuckStep) {
      // Programs that the handler has started must not outlive the cancellation.
      child.kill();
    } else if (child.tasks >= maxTasks || residentBytes > maxMemory) {
      const limit = residentBytes > maxMemory ? 'maxMemory' : 'maxTasks';
      this.logger.info({ tasks: child.tasks, residentBytes }, `replacing a sandbox process that has reached ${limit}`);
      child.stop();
    } else this.idle.add(child);
    return finished;
  }

  private spawn(): Child {
    const child = new Child(this.settings.module!, this.logger);
    this.all.add(child);
    void child.closed.then((err) => {
      this.all.delete(child);
      this.busy.delete(child);
      if (this.idle.delete(child)) this.logger.warn({ err }, 'an idle sandbox process has ended');
    });
    return child;
  }
}
