// Stored errors of steps.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { RejectError } from '../src/index';
import { restoreError, takeSnapshot } from '../src/steps/failures/snapshot';

const copy = <Thrown>(thrown: Thrown): Thrown => restoreError({ result: takeSnapshot(thrown, 50_000) }) as Thrown;

test('a new process restores registered classes, and matches the others by name', () => {
  const run = (...rest: string[]): string =>
    execFileSync(process.execPath, [join(__dirname, 'programs/restore_error.js'), ...rest], { encoding: 'utf8' });
  assert.deepEqual(JSON.parse(run(run())), { yes: [true, true, true, true], no: [false, false] });
});

test('a restored error has its scalar properties, cause, and the status and body of its response', () => {
  const scalars = { id: 1n, ratio: NaN, code: undefined, time: new Date(5), body: { errors: [{ field: 'a' }] } };
  const response = { status: 429, data: { wait: 7 } };
  const cause = new DOMException('late', 'TimeoutError');
  const original = Object.assign(new TypeError('x'.repeat(9000), { cause }), scalars, { response });
  const error = copy(original);
  assert.ok(error instanceof TypeError && error.cause instanceof DOMException);
  assert.deepEqual(
    [error.message, { ...error }, error.cause.name],
    [original.message, { ...original }, 'TimeoutError'],
  );
  for (const thrown of ['text', undefined, { code: 7 }]) assert.deepEqual(copy(thrown), thrown);
});

test('a class that each run defines again matches', () => {
  for (const base of [Error, RejectError]) {
    const define = () => class Local extends base {};
    assert.ok(copy(new (define())()) instanceof define());
    assert.ok(!(new (define())() instanceof define()));
  }
});

test("an application's error does not become its namesake in the library", () => {
  const Namesake = Object.defineProperty(class extends Error {}, 'name', { value: 'RejectError' });
  assert.ok(!(copy(new Namesake()) instanceof RejectError));
});

test('a snapshot has no request, headers or URL', () => {
  const url = new URL('https://example.com/?key=hunter2');
  const headers = { 'x-key': 'hunter2' };
  const request = new Request(url, { headers });
  const errors = [
    { config: { headers, data: 'secret=hunter2' }, request, url, headers },
    { response: { status: 503, headers, request, url: url.href, body: { request } } },
    { response: new Response('', { status: 503, headers }) },
    ...[url, request, new Headers(headers), new Response('', { headers }), { headers }].map((cause) => ({ cause })),
  ].map((fields) => Object.assign(new Error('failed'), fields));
  assert.doesNotMatch(String(takeSnapshot(new AggregateError(errors), 50_000).data), /hunter2/);
});

test('reading a property that is not stored throws', () => {
  const error = copy(Object.assign(new Error('failed'), { meta: { a: 1 }, response: new Response('') }));
  assert.throws(() => error.meta, { name: 'TypeError', message: /meta.*only scalar properties/ });
  assert.throws(() => error.response.headers, /headers/);
  assert.deepEqual(Object.keys(error), ['response']);
  error.meta = { a: 2 };
  assert.equal(error.meta.a, 2);
});

test('a snapshot is bounded', () => {
  const data = Array.from({ length: 20_000 }, (_, id) => ({ id }));
  const error = Object.assign(new Error('big'), { body: '\0'.repeat(1e6), response: { status: 500, data } });
  assert.ok(takeSnapshot(error, 50_000).data.length < 51_000);
  assert.equal(copy(error).response.status, 500);
});

test('a snapshot with checksums and headers is restored', () => {
  const table = [
    {
      kind: 'error',
      classes: [
        ['RejectError', 77],
        ['Error', 78],
      ],
      members: [['headers', [1], true]],
    },
    { kind: 'headers', members: [['retry-after', '7', true]] },
  ];
  const data = Buffer.from(JSON.stringify({ thrown: [0], table, lossy: false }));
  const error = restoreError({ result: { data, contentType: 'application/vnd.penstock.js-error+json' } });
  assert.equal((error as { headers: Headers }).headers.get('retry-after'), '7');
  assert.ok(error instanceof RejectError);
});

test('a failure without a snapshot keeps its name and message', () => {
  const error = restoreError({ error: { type: 'Unheard', message: 'no', detail: '', baseTypes: [] } });
  assert.equal(String(error), 'Unheard: no');
});
