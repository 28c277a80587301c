// Output streams with large volumes or many readers, and during outages.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitForStep } from '../src/testing';
import { large, range, testRejections, valuesOf } from './output_setup';
import { broker, client, latch, makeWorker, noBackoff, until, useBroker } from './worker_setup';

useBroker('--limits.output-bytes-per-task', '24MiB');

testRejections({
  'unawaited output without end': [/await task.emit/, (task) => range(30).forEach(() => void task.emit(large))],
  'an uncaught full stream': [
    /output_bytes_per_task/,
    async (task) => {
      for (;;) await task.emit(large);
    },
  ],
});

test('output: back pressure in one branch does not change what a replay skips', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('write', async (_, task) => {
    const other = task.step.run('other', () => 1).then(() => task.emit('other'));
    for (const at of range(8)) await task.emit(`${at}${large}`);
    await other;
    await task.step.sleep('pause', '1h');
    await task.emit('end');
  });
  worker.start();
  const task = await client.enqueue(queue, 'write');
  await waitForStep(client, task.id, 'pause');
  await broker.advance('1h');
  assert.equal((await valuesOf(task)).map((value) => (value as string)[0]).join(''), '01234567oe');
});

test('output: the iterator of a map emits once', async (t) => {
  const { worker, queue } = makeWorker(t);
  let failures = 1;
  worker
    .handle('child', () => 1)
    .handle('write', async (_, task) => {
      await task.step.sleep('pause', '1h');
      async function* items(): AsyncIterable<object> {
        await task.emit('listing');
        // More than one page, so that the step exists when the iterator fails.
        for (const at of range(3)) yield { at, large };
        if (failures-- > 0) throw new Error('broken');
      }
      await task.step.map('all', 'child', items());
    });
  worker.start();
  const task = await client.enqueue(queue, 'write', {}, noBackoff);
  await waitForStep(client, task.id, 'pause');
  await broker.advance('1h');
  assert.deepEqual(await valuesOf(task), ['listing']);
});

test('output: more readers than one connection allows do not block other calls', async (t) => {
  const { worker, queue } = makeWorker(t);
  const release = latch();
  worker.handle('write', (_, task) => task.emit('a').then(() => release)).start();
  const task = await client.enqueue(queue, 'write', {}, { uniqueKey: 'report' });
  const stop = new AbortController();
  const readers = Array.from({ length: 1100 }, () =>
    client.stream({ queue, uniqueKey: 'report' }, { signal: stop.signal }),
  );
  for (const { value } of await Promise.all(readers.map((reader) => reader.next()))) assert.equal(value!.kind, 'item');
  assert.equal((await client.get(task)).outputEntries, 1);
  stop.abort(new Error('enough'));
  for (const reader of readers) await assert.rejects(reader.next(), /enough/);
  release.open();
});

for (const cause of ['run timeout', 'forced shutdown']) {
  test(`output: a ${cause} logs the number of discarded items`, async (t) => {
    const { worker, queue, lines } = makeWorker(t);
    const emitted = latch<boolean>();
    worker.handle('write', async (_, task) => {
      await broker.stop();
      for (const item of [1, 2, 3]) void task.emit(item);
      emitted.open(!task.signal.aborted);
    });
    await client.enqueue(queue, 'write', {}, { maxAttempts: 1, runTimeout: cause === 'run timeout' ? '1s' : '1h' });
    worker.start();
    try {
      const accepted = await emitted;
      if (cause === 'forced shutdown') await worker.stop();
      await until(() => !accepted || lines.some((line) => line.includes('discarding 3 unconfirmed output items')));
    } finally {
      await broker.restart();
    }
  });
}
