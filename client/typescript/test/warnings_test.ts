// The client's warnings, and the ways to answer them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineTask, ignoreWarning, Workflow } from '../src/index';
import { client, standardError, useBroker, warningsIn } from './worker_setup';

useBroker();

const withFixedKey = (type: string) => defineTask<{ user?: string }>('q', type, { cache: { ttl: '1m', key: type } });

test('a warning appears once per subject, unless it is ignored', (t) => {
  const lines = standardError(t);
  ignoreWarning('code-of-another-version');
  ignoreWarning('fixed-cache-key', 'b');
  process.env['PENSTOCK_IGNORE_WARNINGS'] = 'other, fixed-cache-key:c';
  for (const type of 'aabcd') withFixedKey(type).with({ user: 'ann' });
  assert.deepEqual(
    lines.map((line) => /definition of (\w)/.exec(line)?.[1]),
    ['a', 'd'],
  );
});

test('a fixed cache key warns only if it is used with arguments', async (t) => {
  const lines = standardError(t);
  withFixedKey('e').with({});
  withFixedKey('e').with({ user: 'ann' }, { cache: { key: 'ann' } });
  withFixedKey('e').with({ user: 'ann' }, { cache: null });
  assert.deepEqual(warningsIn(lines), []);
  const flow = new Workflow('flow', { queue: 'q', cache: { ttl: '1m', key: 'flow' } });
  flow.sleep('nap', 0);
  await client.enqueueWorkflow(flow, { input: { user: 'ann' } as never });
  assert.deepEqual(warningsIn(lines), ['fixed-cache-key']);
});

test('a time without an offset and a timestamp as a delay warn', async (t) => {
  const lines = standardError(t);
  await client.enqueue('q', 'a', null, { runTime: '2090-01-31T12:00:00Z' });
  await client.enqueue('q', 'a', null, { delay: '9000d' });
  assert.deepEqual(warningsIn(lines), []);
  await client.enqueue('q', 'a', null, { runTime: '2090-01-31T12:00:00' });
  await client.enqueue('q', 'a', null, { delay: Date.now() });
  assert.deepEqual(warningsIn(lines), ['naive-datetime', 'implausible-duration']);
});

test('the cache separates tasks by the headers that vary selects', async () => {
  const statuses = async (type: string, vary?: string[]) => {
    const all = [];
    for (const [tenant, request] of [
      ['a', '1'],
      ['a', '2'],
      ['b', '1'],
    ] as const) {
      all.push(
        (await client.enqueue('q', type, 1, { headers: { tenant, request }, cache: { ttl: '1h', vary } })).cache
          ?.status,
      );
    }
    return all.join();
  };
  assert.equal(await statuses('all'), 'miss,miss,miss');
  assert.equal(await statuses('some', ['tenant']), 'miss,joined,miss');
  assert.equal(await statuses('none', []), 'miss,joined,joined');
  await assert.rejects(statuses('invalid', 'tenant' as never), { field: 'cache.vary' });
});
