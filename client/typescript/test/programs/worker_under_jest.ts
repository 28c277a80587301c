// Run by jest, whose sandbox has its own Error, Promise and Uint8Array, with fake timers.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { Client, Worker } from '../../src/index';
import { TestBroker, TestQueue } from '../../src/testing';

declare function test(name: string, body: () => Promise<void>): void;

const fail = (): Promise<unknown> => readFile(`${__filename}.missing`);

test("errors of Node's modules keep their content", async () => {
  const broker = await TestBroker.start();
  const client = new Client({ endpoint: broker.endpoint });
  const worker = new Worker({ endpoint: broker.endpoint, queues: ['q'], log: () => undefined });
  worker.handle('thrown', fail).handleBatch('returned', async () => [await fail().catch((error: unknown) => error)]);
  worker.start();
  try {
    for (const type of ['thrown', 'returned']) {
      await assert.rejects((await client.enqueue('q', type, 1, { maxAttempts: 1 })).result(), /Error: ENOENT/);
    }
  } finally {
    await worker.stop();
    await client.close();
    await broker.close();
  }
});

test('TestQueue compares payloads and reports errors', async () => {
  const queue = new TestQueue({ worker: new Worker({ queues: ['q'] }).handle('read', fail) });
  await queue.client.enqueue('q', 'read', { paths: ['a'] });
  queue.assertEnqueued('read', { paths: ['a'] });
  await assert.rejects(queue.runUntilIdle(), /Error: ENOENT/);
});
