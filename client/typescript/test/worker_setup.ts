// What the tests of workers share: a broker for each file, and a worker with its own queue for each test.
import type { TestContext } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { Client, Worker, type WorkerOptions, type WorkflowStop } from '../src/index';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

export let broker: TestBroker;
export let client: Client;
let queues = 0;

export function useBroker(...options: string[]): void {
  before(async () => {
    broker = await TestBroker.start({ options });
    client = new Client({ endpoint: broker.endpoint });
  });
  after(async () => {
    await client.close();
    await broker.close();
  });
}

export function makeWorker(
  t: TestContext,
  options: WorkerOptions = {},
): { worker: Worker; queue: string; lines: string[] } {
  const queue = `queue${++queues}`;
  const lines: string[] = [];
  const log = options.logger ? undefined : (line: string): void => void lines.push(line);
  const worker = new Worker({ endpoint: broker.endpoint, queues: [queue], drainGrace: 0, log, ...options });
  t.after(() => worker.stop());
  return { worker, queue, lines };
}

/** Polls a state that has no event. */
export async function until<Value>(read: () => Value | Promise<Value>): Promise<NonNullable<Value>> {
  for (const deadline = Date.now() + 120_000; Date.now() < deadline; await setTimeout(20)) {
    const value = await read();
    if (value) return value;
  }
  throw new Error(`never true: ${String(read)}`);
}

export const stopOf = (task: { id: string }): Promise<WorkflowStop> =>
  until(async () => (await client.get(task.id)).stop);

export function latch<Value = undefined>(): Promise<Value> & { open: (value?: Value) => void } {
  let open: (value?: Value) => void;
  const promise = new Promise<Value>((resolve) => (open = resolve as typeof open));
  return Object.assign(promise, { open: open! });
}

export const forever = (): Promise<never> => new Promise(() => undefined);
export const noBackoff = { retryPolicy: { initialBackoff: 1, maxBackoff: 1 } };

export const warningsIn = (lines: string[]): string[] =>
  lines.flatMap((line) => /\[warning (.*)\]$/.exec(line)?.[1] ?? []);

/** Collects what clients log. */
export function standardError(t: TestContext): string[] {
  const lines: string[] = [];
  t.mock.method(console, 'error', (line: string) => void lines.push(line));
  return lines;
}
