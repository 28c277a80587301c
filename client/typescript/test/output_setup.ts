// What the tests of output streams share.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EnqueuedTask, OutputItem, TaskContext } from '../src/index';
import { client, makeWorker } from './worker_setup';

export const range = (length: number): number[] => Array.from({ length }, (_, at) => at);
export const large = 'x'.repeat(1_000_000);

export async function valuesOf(task: EnqueuedTask): Promise<unknown[]> {
  let items: OutputItem[] = [];
  for await (const event of task.stream()) {
    if (event.kind === 'item') items.push(event);
    if (event.kind === 'restart') items = items.filter((item) => !event.discards(item));
  }
  return items.map(({ value }) => value);
}

export function testRejections(rejections: Record<string, [RegExp, (task: TaskContext) => unknown]>): void {
  for (const [name, [message, handler]] of Object.entries(rejections)) {
    test(`output: ${name} rejects the task`, async (t) => {
      const { worker, queue } = makeWorker(t);
      worker.handle('write', (_, task) => handler(task)).start();
      const task = await client.wait(await client.enqueue(queue, 'write', {}, { maxAttempts: 1 }));
      assert.equal(task.deadReason, 'rejected');
      assert.match(task.error!.message, message);
    });
  }
}
