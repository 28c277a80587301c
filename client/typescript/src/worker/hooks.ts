import { invalidField, shown } from '../errors';
import type { TaskContext } from './task_context';

/** The events of `worker.on`. A hook may return a promise. */
export interface WorkerHooks {
  /** Before the first task, in the worker's process and in each sandbox process. An error fails the start. */
  start: () => unknown;
  /** After the last task, in each process whose start hooks have succeeded. */
  stop: () => unknown;
  /** After each attempt that failed or timed out in this worker. */
  failed: (task: TaskContext, error: Error) => unknown;
  /** In one worker, for each task of its queues and types that becomes dead, whatever the cause. */
  dead: (task: TaskContext, error: Error) => unknown;
}

export class Hooks {
  readonly lists: { [Event in keyof WorkerHooks]: WorkerHooks[Event][] } = {
    start: [],
    stop: [],
    failed: [],
    dead: [],
  };

  get observesFailures(): boolean {
    return this.lists.failed.length > 0 || this.lists.dead.length > 0;
  }

  add<Event extends keyof WorkerHooks>(event: Event, hook: WorkerHooks[Event]): void {
    if (!Object.hasOwn(this.lists, event)) {
      const events = Object.keys(this.lists).join(', ');
      throw invalidField(
        'event',
        `must be one of ${events}, got ${shown(event)}; middleware (worker.use) sees every attempt`,
      );
    }
    if (typeof hook !== 'function') throw invalidField('hook', `must be a function, got ${shown(hook)}`);
    this.lists[event].push(hook);
  }

  async start(): Promise<void> {
    for (const hook of this.lists.start) await hook();
  }

  /** Runs the stop hooks in reverse order. One that throws does not skip the others. */
  async stop(onError: (error: unknown) => void): Promise<void> {
    for (const hook of this.lists.stop.toReversed()) await Promise.resolve().then(hook).catch(onError);
  }

  async notify(
    event: 'failed' | 'dead',
    task: TaskContext,
    error: Error,
    onError: (error: unknown) => void,
  ): Promise<void> {
    for (const hook of this.lists[event])
      await Promise.resolve()
        .then(() => hook(task, error))
        .catch(onError);
  }
}
