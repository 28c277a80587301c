import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runInThisContext } from 'node:vm';
import { fieldsReadBy, type Fields } from '../src/inspection/fields';
import { client, makeWorker, useBroker, warningsIn } from './worker_setup';

useBroker();

test('the fields of a handler are found, or left open', () => {
  const show = (fields: Fields): string =>
    fields ? `{${[...fields].map(([name, inner]) => name + show(inner)).join()}}` : '';
  for (const [source, expected] of Object.entries({
    'async ({ a, b = f(1, "}"), /* x, */ c: { d } = {}, e: g, }, task) => 0': '{a,b,c{d},e}',
    'function named({ a: { b, ...rest }, c: [d] } = {}) {}': '{a,c}',
    'p => `${p.a} p` + p.b?.c + other.p + p.d.trim()': '{a,b{c},d}',
    '(p) => { const { a, b: { c } } = p; return p.größe }': '{a,b{c},größe}',
    '(p) => [p.a.b, save(p.a)]': '{a}',
    '({ a, ...rest }) => 0': '',
    '({ a, "b-c": d }) => 0': '',
    '(p) => ({ ...p, a: p.a })': '',
    '(p) => p.a + p[name]': '',
    'function ({ a }) { save(arguments) }': '',
    '(({ a }) => a).bind(null)': '',
    '(_, task) => task.id': '',
  })) {
    assert.equal(show(fieldsReadBy(runInThisContext(`(${source})`))), expected, source);
  }
});

test('a renamed field warns in both logs, or rejects the task', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  const refund = ({ order: { cents = 100 } }: { order: { cents?: number } }) => cents;
  for (const unknownFields of [undefined, 'ignore', 'reject'] as const)
    worker.handle(unknownFields ?? 'warn', refund, { unknownFields });
  assert.throws(() => worker.handle('open', (all) => all, { unknownFields: 'reject' }), { field: 'unknownFields' });
  worker.start();
  const run = (type: string, order: object) => client.fetch({ queue, type, payload: { order } });
  await run('warn', { cents: 1, unused: 2 });
  await run('warn', {});
  await run('ignore', { amount: 1 });
  await run('reject', { cents: 1 });
  await assert.rejects(run('reject', { cents: 1, unused: 2 }), /rejected.*order\.unused/);
  assert.deepEqual(warningsIn(lines), []);
  const { taskId } = await run('warn', { amount: 'secret' });
  assert.match(lines.at(-1)!, /order\.amount, and finds no order\.cents.*\[warning unknown-fields\]/);
  assert.doesNotMatch(lines.join(), /secret/);
  assert.equal((await client.log(taskId)).lines[0]?.text, lines.at(-1));
});

test('a time without an offset in a payload warns', async (t) => {
  const { worker, queue, lines } = makeWorker(t);
  worker.handle('a', () => 0).start();
  await client.fetch({ queue, type: 'a', payload: { from: new Date(), rows: [{ to: '2027-01-31T12:00:00.123456' }] } });
  assert.match(lines.join(), /payload\.rows\[0\]\.to has no UTC offset/);
});
