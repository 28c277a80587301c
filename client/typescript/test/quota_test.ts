// A pipelining producer under a quota, against a real broker.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Client } from '../src/index';
import { TestBroker } from '../src/testing';

test('a quota reorders the FIFO keys of neither its team nor another', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'penstock-quota-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'access.yaml');
  const rules = [{ who: ['anonymous'], queues: ['*'], rights: ['all'] }];
  writeFileSync(file, JSON.stringify({ rules, quotas: [{ name: 'mail', queues: ['mail*'], enqueue_rate: 1000 }] }));
  const broker = await TestBroker.start({ options: ['--access.file', file] });
  t.after(() => broker.close());
  const client = new Client({ endpoint: broker.endpoint, timeout: '5m' });
  t.after(() => client.close());

  const sent: Record<string, Promise<{ id: string }>[]> = { mail: [], billing: [] };
  for (let i = 0; i < 5000; i++) {
    for (const [queue, calls] of Object.entries(sent)) calls.push(client.enqueue(queue, 't', i, { key: 'k' }));
    if (i % 50 === 0) await setImmediate();
  }
  for (const calls of Object.values(sent)) {
    const ids = (await Promise.all(calls)).map(({ id }) => id);
    assert.equal(
      ids.findIndex((id, i) => i > 0 && id <= ids[i - 1]!),
      -1,
    );
  }

  const batches: Promise<{ id: string }[]>[] = [];
  const batch = Array.from({ length: 600 }, (_, i) => ({ queue: i % 2 ? 'mail-b' : 'mail', type: 't', key: 'k' }));
  for (let i = 0; i < 5; i++) batches.push(client.enqueueMany(batch));
  const firsts = (await Promise.all(batches)).map(([first]) => first!.id);
  assert.deepEqual(firsts, [...firsts].sort());
});

test('an invalid call does not reorder the valid calls of its key', async (t) => {
  const broker = await TestBroker.start({ options: ['--limits.payload', '2KiB'] });
  t.after(() => broker.close());
  const client = new Client({ endpoint: broker.endpoint, timeout: '5m' });
  t.after(() => client.close());

  const payloads = Array.from({ length: 3500 }, (_, i) => (i === 2100 ? 'x'.repeat(5000) : ''));
  const results = await Promise.allSettled(payloads.map((payload) => client.enqueue('q', 't', payload, { key: 'k' })));
  const ids = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value.id] : []));
  assert.equal(ids.length, 3499);
  assert.deepEqual(ids, [...ids].sort());
});
