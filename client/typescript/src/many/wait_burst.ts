// Shares WaitTasks calls among waits that begin together, as in `Promise.all(tasks.map((task) => task.result()))`.
//
// WaitTasks responds only when half of its tasks have finished, and each call reads all of them again. So the calls are
// short, and continue only while tasks finish quickly. Every other wait is left to a WaitTask call of its own.
import type { Task, WaitTasksResponseEntry } from '../gen/messages';
import { asksMost, gone } from '../rpc/calls';
import { Stops } from '../rpc/stops';
import { clearTimeout, nextTick, setTimeout } from '../timers';
import { requestTasksMax } from './wait_all';

/** So many waits of a tick begin at once, and thus keep their order among the program's other calls. */
const immediateWaits = 16;
/** The longest that a call holds back a result. */
const roundTime = 100;
/** The share of its tasks that a call must return for the others to be worth another. */
const yieldMin = 1 / 8;

export type Round = (taskIds: string[], timeout: number) => Promise<WaitTasksResponseEntry[]>;

interface Wait {
  taskId: string;
  /** Undefined once the wait has ended. */
  resolve: ((task: Task | undefined) => void) | undefined;
}

export class WaitBursts {
  private readonly stops = new Stops();
  private waitsInTick = 0;
  private gathered: Wait[] = [];

  constructor(private readonly round: Round) {}

  /** Gives the finished task, or undefined if the caller has to wait for it alone. */
  join(taskId: string, timeout: number, signal: AbortSignal | undefined): Promise<Task | undefined> | undefined {
    if (this.waitsInTick++ === 0) nextTick(() => void this.collect());
    if (this.waitsInTick <= immediateWaits) return undefined;
    return this.stops.run(signal, (resolve) => {
      const wait: Wait = { taskId, resolve };
      this.gathered.push(wait);
      const timer = timeout === Infinity ? undefined : setTimeout(() => resolve(undefined), timeout);
      return () => {
        clearTimeout(timer);
        wait.resolve = undefined;
      };
    });
  }

  close(): void {
    this.stops.close(gone());
  }

  private async collect(): Promise<void> {
    const burst = this.gathered;
    // Only waits that would queue at the gate can afford a delay.
    const isLarge = this.waitsInTick > asksMost;
    this.gathered = [];
    this.waitsInTick = 0;
    if (isLarge) await this.askInRounds(burst);
    release(burst);
  }

  private async askInRounds(burst: readonly Wait[]): Promise<void> {
    let waits: Wait[] = [];
    for (let next = 0; ;) {
      while (waits.length < requestTasksMax && next < burst.length) {
        const wait = burst[next++]!;
        if (wait.resolve !== undefined) waits.push(wait);
      }
      if (waits.length === 0) return;
      const taskIds = waits.map(({ taskId }) => taskId);
      // The single calls retry a failure or report it, each by its own rules.
      const entries = await this.round(taskIds, roundTime).catch(() => undefined);
      if (entries === undefined) return;
      for (const { index, task } of entries) waits[index]!.resolve?.(task);
      if (entries.length < waits.length * yieldMin) release(waits);
      waits = waits.filter(({ resolve }) => resolve !== undefined);
    }
  }
}

function release(waits: readonly Wait[]): void {
  for (const wait of waits) wait.resolve?.(undefined);
}
