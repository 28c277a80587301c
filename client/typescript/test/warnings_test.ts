// The client's warnings, and the ways to answer them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ignoreWarning } from '../src/index';
import { warn } from '../src/warnings';
import { client, standardError, useBroker } from './worker_setup';

useBroker();

test('a warning can be ignored for a subject', (t) => {
  const lines = standardError(t);
  ignoreWarning('code-of-another-version');
  ignoreWarning('unflushed-spool', 'b');
  process.env['PENSTOCK_IGNORE_WARNINGS'] = 'other, unflushed-spool:c';
  for (const subject of 'abcd') warn('unflushed-spool', subject, subject);
  assert.deepEqual(lines, ['penstock: a [warning unflushed-spool]', 'penstock: d [warning unflushed-spool]']);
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
