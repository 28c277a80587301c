// Stored errors of steps.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { RejectError } from '../src/index';
import { restoreFailure, takeSnapshot } from '../src/steps/failures/snapshot';

const copy = async <Thrown>(thrown: Thrown): Promise<Thrown> =>
  (await restoreFailure({ result: takeSnapshot(thrown, 50_000) })).error as Thrown;

test('a new process finds the classes of a stored error', () => {
  const run = (...rest: string[]): string =>
    execFileSync(process.execPath, [join(__dirname, 'programs/restore_error.js'), ...rest], { encoding: 'utf8' });
  assert.deepEqual(JSON.parse(run(run())), { yes: [true, true, true, true], no: [false, false] });
});

test('a restored error has its properties, cause and cycles', async () => {
  const details = [1n, NaN, undefined, new Date(5), Buffer.from('a'), new Map([[1, new Set([2])]])];
  const response = new Response('', { status: 429, headers: { 'retry-after': '7' } });
  const cause = new DOMException('late', 'TimeoutError');
  const original = Object.assign(new TypeError('x'.repeat(9000), { cause }), { details, response, self: {} });
  original.self = original;
  const error = await copy(original);
  assert.ok(error instanceof TypeError && error.self === error && error.cause instanceof DOMException);
  assert.deepEqual([error.message, error.details, error.cause.name], [original.message, details, 'TimeoutError']);
  assert.deepEqual([error.response.status, error.response.headers.get('retry-after')], [429, '7']);
  for (const thrown of ['text', undefined, { code: 7 }]) assert.deepEqual(await copy(thrown), thrown);
});

test('a class that each run defines again matches', async () => {
  for (const base of [Error, RejectError]) {
    const define = () => class Local extends base {};
    assert.ok((await copy(new (define())())) instanceof define());
    assert.ok(!(new (define())() instanceof define()));
  }
});

test('a snapshot is bounded and has no credentials', async () => {
  const rows = Array.from({ length: 20_000 }, (_, id) => ({ id }));
  const config = { headers: { Authorization: 'Bearer hunter2' } };
  const error = Object.assign(new Error('big'), { body: '\0'.repeat(1e6), rows, config, response: { status: 500 } });
  assert.ok(takeSnapshot(error, 50_000).data.length < 51_000);
  assert.equal((await copy(error)).response.status, 500);
  assert.deepEqual(await copy(config), { headers: { Authorization: '[redacted]' } });
});

test('a failure without a snapshot keeps its name and message', async () => {
  const { error } = await restoreFailure({ error: { type: 'Unheard', message: 'no', detail: '', baseTypes: [] } });
  assert.equal(String(error), 'Unheard: no');
});
