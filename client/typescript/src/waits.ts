// Waits for tasks, thousands at a time. One wait is one call at the broker, made again when it was away.
import { PenstockError } from './errors';
import { taskServiceWaitTask, taskServiceWaitTasks, type Task, type WaitTasksResponseEntry } from './gen/messages';
import type { Selector } from './lookup';
import { WaitBursts } from './many/wait_burst';
import { Calls } from './rpc/calls';
import { Channel, type ChannelOptions } from './rpc/channel';
import { backoff, elapsed } from './rpc/pause';
import type { Turn } from './rpc/route';

/** One call lasts at most this long; then it is made again. */
const piece = 10 * 60_000;
/** What the broker has for its answer when the time is up. */
const answerTime = 2000;
/** Half of what a broker takes, so that there is room for all other calls. */
const waitsPerConnection = 500;

interface Connection {
  channel: Channel;
  calls: Calls;
  waits: number;
}

export class Waits {
  private readonly connections: Connection[];
  private readonly bursts = new WaitBursts(async (taskIds, timeout) => {
    const options = { timeout: timeout + answerTime, once: true, waits: true };
    return (await this.call((calls) => calls.ask(taskServiceWaitTasks, { taskIds, timeout }, options))).entries;
  });

  constructor(
    channel: Channel,
    calls: Calls,
    private readonly options: ChannelOptions,
    private readonly failFast: boolean,
  ) {
    this.connections = [{ channel, calls, waits: 0 }];
  }

  /** The task once it is finished, or as it is when the time is up or, with `untilFailure`, an attempt has failed. */
  async wait(
    selector: Selector,
    timeout: number,
    signal: AbortSignal | undefined,
    untilFailure = false,
  ): Promise<Task> {
    const deadline = elapsed() + timeout;
    const joined = 'taskId' in selector && !untilFailure && this.bursts.join(selector.taskId, timeout, signal);
    if (joined) {
      const task = await joined;
      // Only WaitTask reports a task of another type. One without retention has no spec at its end.
      if (task && (!selector.type || !task.spec || task.spec.type === selector.type)) return task;
    }
    const connection = this.connection();
    const since = connection.channel.route.turn;
    connection.waits++;
    try {
      for (let failures = 0; ;) {
        const time = Math.min(Math.max(deadline - elapsed(), 0), piece);
        try {
          const response = await connection.calls.ask(
            taskServiceWaitTask,
            // A key is resolved immediately, so that retries stay on the same task.
            { ...selector, timeout: 'taskId' in selector ? time : 0, untilFailure },
            { timeout: time + answerTime, signal, once: true, waits: true },
          );
          const task = response.task!;
          if (response.finished || elapsed() >= deadline) return task;
          if (untilFailure && task.attempts.some(({ outcome }) => outcome === 'failed')) return task;
          if (!('taskId' in selector)) selector = { taskId: task.taskId };
          failures = 0;
        } catch (error) {
          await connection.calls.sleep(this.pauseAfter(error, connection, since, ++failures, deadline), signal);
        }
      }
    } finally {
      connection.waits--;
    }
  }

  /** Some of these tasks once they are finished, or none at the deadline. */
  async waitForSome(
    taskIds: readonly string[],
    deadline: number,
    signal: AbortSignal | undefined,
  ): Promise<WaitTasksResponseEntry[]> {
    const connection = this.connection();
    const since = connection.channel.route.turn;
    connection.waits++;
    try {
      for (let failures = 0; ;) {
        const timeout = Math.min(Math.max(deadline - elapsed(), 0), piece);
        try {
          const options = { timeout: timeout + answerTime, signal, once: true, waits: true };
          const { entries } = await connection.calls.ask(taskServiceWaitTasks, { taskIds, timeout }, options);
          if (entries.length > 0 || elapsed() >= deadline) return entries;
          failures = 0;
        } catch (error) {
          await connection.calls.sleep(this.pauseAfter(error, connection, since, ++failures, deadline), signal);
        }
      }
    } finally {
      connection.waits--;
    }
  }

  /** How long to pause before a wait is retried. Throws `error` if the wait ends with it. */
  private pauseAfter(error: unknown, { channel }: Connection, since: Turn, failures: number, deadline: number): number {
    const { route } = channel;
    const away = error instanceof PenstockError && /^(UNAVAILABLE|DEADLINE_EXCEEDED)$/.test(error.code);
    if (!away || elapsed() >= deadline) throw error;
    if (this.failFast && (error.code !== 'UNAVAILABLE' || route.triedAll(since))) throw error;
    return Math.min(route.pause(backoff(this.options.reconnect, failures), elapsed()), deadline - elapsed());
  }

  /** Runs a long stream on a connection that has room for it. */
  async *stream<Item>(read: (channel: Channel) => AsyncIterable<Item>): AsyncIterable<Item> {
    const connection = this.connection();
    connection.waits++;
    try {
      yield* read(connection.channel);
    } finally {
      connection.waits--;
    }
  }

  /** Makes a call that may take long on a connection that has room for it. */
  async call<Response>(ask: (calls: Calls) => Promise<Response>): Promise<Response> {
    const connection = this.connection();
    connection.waits++;
    try {
      return await ask(connection.calls);
    } finally {
      connection.waits--;
    }
  }

  close(): void {
    this.bursts.close();
    for (const { channel, calls } of this.connections) {
      calls.close();
      channel.close();
    }
  }

  private connection(): Connection {
    let found = this.connections.find(({ waits }) => waits < waitsPerConnection);
    if (found === undefined) {
      const channel = new Channel(this.options);
      found = { channel, calls: new Calls(channel, this.failFast, this.connections[0]!.calls.gate), waits: 0 };
      this.connections.push(found);
    }
    return found;
  }
}
