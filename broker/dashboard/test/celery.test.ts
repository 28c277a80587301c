// Celery tasks in every layout that penstock/celery/_envelope.py stores. full/celery.test.ts uses Celery itself.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { toBase64 } from '../src/api/values';
import type { TaskSpec } from '../src/gen/api';
import { openTab, startBroker } from './support/browser';

const secret = '4111-1111';
const body = JSON.stringify([[secret], {}, { chain: [{ task: 'shop.mail', args: [secret] }], chord: null }]);
const reprs = { task: 'shop.charge', retries: 0, argsrepr: "('<b>card</b>',)", kwargsrepr: "{'cvc': '***'}" };
const shown = `${reprs.argsrepr} ${reprs.kwargsrepr}`;
const metadata = (headers: object) => JSON.stringify({ content_type: 'application/json', headers, properties: {} });
const packed = { contentType: 'application/x-celery-message', payload: toBase64(`${metadata(reprs)}\n${body}`) };

function stored(headers: object | undefined, changes: TaskSpec = {}): TaskSpec {
  const id = randomUUID();
  return {
    ...{ queue: 'shop.celery', type: 'shop.charge', contentType: 'application/json', payload: toBase64(body) },
    ...{ tags: [id], uniqueKey: { key: `shop.${id}`, scope: 'UNIQUE_SCOPE_WAITING' } },
    ...{ retryPolicy: { maxAttempts: 100 }, runTimeout: '2592000s', keepInput: true },
    headers: headers && { celery: metadata(headers) },
    ...changes,
  };
}

test('Celery tasks', async (t) => {
  const broker = await startBroker(t);
  const tab = await openTab(t, broker.url);
  const hasNo = async (pattern: RegExp) => assert.doesNotMatch(await tab.page.content(), pattern);
  const hidden = 'The arguments are only in the raw message';

  await t.test('show their arguments as Celery prints them, and the payload only on request', async () => {
    const cases: [TaskSpec, onPage: string, inList?: string][] = [
      [stored(reprs), reprs.argsrepr, shown],
      [stored({ ...reprs, shadow: 'charge Zoë' }), 'charge Zoë', shown],
      [stored({ ...reprs, kwargsrepr: { cvc: '***' } }), '{"cvc":"***"}', '{"cvc":"***"}'],
      [stored(reprs, packed), reprs.kwargsrepr, shown],
      [stored(undefined, packed), reprs.kwargsrepr],
      // Protocol 1, whose ID and name the transport cannot read if the body is pickled or compressed.
      [stored({}), hidden],
      [stored({}, { type: 'celery.message', tags: [], uniqueKey: undefined }), hidden],
      [stored({ task: 'celery.chord_unlock', argsrepr: body }), hidden],
      [stored(undefined, { headers: { celery: '{"headers": {"weight": NaN}}' } }), hidden],
    ];
    const ids = await broker.enqueueMany(cases.length, (at) => cases[at]![0]);
    await tab.open(`tasks?search=${secret}`);
    await tab.rows(cases.length);
    await hasNo(/shop\.mail|unique key<|content_type/);
    for (const [at, [, , inList]] of cases.entries()) {
      const previews = await tab.row(ids[at]!).locator('code').allTextContents();
      assert.ok(inList ? previews[0]?.includes(inList) : previews.length === 0, `case ${at}: ${previews.join()}`);
    }
    for (const [at, [, onPage]] of cases.entries()) {
      await tab.open(`tasks/${ids[at]}`);
      await tab.see(onPage, tab.region('Celery task'));
      await hasNo(new RegExp(`${secret}|content_type|Unique key|of 100|Run timeout`));
      await tab.button('Show raw message').click();
      await tab.see(secret, tab.region('Payload'));
    }
  });

  await t.test('have their payload in the edit dialog only on request', async () => {
    const id = await broker.enqueue(stored(reprs));
    await tab.open(`tasks/${id}`);
    await tab.button('Edit').click();
    const reveal = tab.button('Edit the raw payload', tab.dialog);
    await reveal.waitFor();
    assert.equal(await tab.dialog.locator('textarea').count(), 0);
    await reveal.click();
    assert.equal(await tab.dialog.locator('textarea').inputValue(), body);
    await tab.fill({ Payload: '[[1], {}, {}]' });
    await tab.confirm();
    await tab.see('These are the arguments that were sent', tab.region('Celery task'));
    assert.equal((await broker.task(id)).spec?.payload, toBase64('[[1], {}, {}]'));
  });

  await t.test('show their ID once if their input is not kept', async () => {
    const taskId = await broker.enqueue(stored(reprs, { keepInput: false }));
    await broker.call('TaskService/CancelTask', { taskId });
    await tab.open(`tasks/${taskId}`);
    await tab.see('The payload was not retained');
    await hasNo(/Unique key/);
  });

  await t.test('are not confused with other tasks that have such a header', async () => {
    const id = await broker.enqueue(stored(undefined, { headers: { celery: 'stalk' } }));
    await tab.open(`tasks/${id}`);
    await tab.see(secret, tab.region('Payload'));
    for (const text of ['celery = stalk', '0 of 100', 'Unique key']) await tab.see(text, tab.region('Details'));
  });
});
