// The task list: order, previews, counts, search, selection and live mode.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from './support/broker';
import { openTab, startBroker, type Tab } from './support/browser';
import { once } from './support/scenes';

const idsIn = (tab: Tab) => tab.page.locator('tbody .id').allTextContents();

test('tasks are listed newest first with previews, and are found by text and local date', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('w', ['b'], { fail: String.raw`printf '\033[1;31mboom\033[0m\n' >&2; exit 1` });
  const payload = '{"id":1970670598291982290,"to":"Needle"}';
  const long = await broker.enqueue({ queue: 'a', type: 't', payloadText: '€'.repeat(100) });
  const dead = await broker.enqueue({ queue: 'b', type: 'fail', payloadText: payload, ...once });
  const binary = await broker.enqueue({ queue: 'a', type: 't', payload: 'AP8=', contentType: 'image/png' });
  await broker.reaches('dead', dead);
  const tab = await openTab(t, broker.url, { timezoneId: 'Asia/Kolkata', permissions: ['clipboard-read'] });
  await tab.open('tasks');
  assert.deepEqual(await idsIn(tab), [binary, dead, long]);
  await tab.see(/^€{66}…$/, tab.row(long));
  await tab.see('Binary, 2 B', tab.row(binary));
  for (const text of [payload, /^boom$/, /^[\d.]+m?s$/]) await tab.see(text, tab.row(dead));
  const bar = tab.page.getByRole('search');
  await tab.see('available 2', bar);

  await bar.getByText('More filters').click();
  await tab.fill({ Search: 'needle' }, bar);
  await bar.locator('[type=datetime-local]').first().fill('2020-03-01T10:00');
  await tab.button('Search').click();
  await tab.rows(1);
  for (const text of ['available 0', 'dead 1']) await tab.see(text, bar);
  assert.match(JSON.stringify(tab.calls), /"startCreateTime":"2020-03-01T04:30:00.000Z"/);
  assert.equal(await bar.getByLabel('Created after').inputValue(), '2020-03-01 10:00 +0530');
  assert.equal(await broker.paste(`${await tab.page.locator('.copyable code').textContent()} -o name`), `${dead}\n`);

  await tab.link(dead).click();
  assert.equal(await tab.region('Log').locator('[data-ansi=red]').textContent(), 'boom');
  await tab.button('Copy', tab.region('Payload')).click();
  const clipboard = () => tab.page.evaluate(() => navigator.clipboard.readText());
  await until('the payload to be copied', async () => (await clipboard()) === payload);

  // Without the Clipboard API, as over plain HTTP.
  await tab.page.evaluate(() => void Object.defineProperty(navigator.clipboard, 'writeText', { value: undefined }));
  await tab.button('Copy', tab.region('Details')).click();
  await until('the command to be copied', async () => (await clipboard()).endsWith(dead));
});

test('actions apply to a selection, or to all matching tasks, across queues and pages', async (t) => {
  const broker = await startBroker(t);
  await broker.enqueueMany(2, (at) => ({ queue: 'ab'[at], type: 't' }));
  await broker.enqueueMany(120, (at) => ({ queue: 'ab'[at % 2], type: 't', payloadText: 'spam', keepInput: true }));
  const tab = await openTab(t, broker.url);
  await tab.open('tasks?search=spam');
  await tab.see('120 tasks, newest first');
  const ids = (await idsIn(tab)).slice(1, 5);
  await tab.page.getByLabel(`Select ${ids[0]}`).click();
  await tab.page.getByLabel(`Select ${ids[3]}`).click({ modifiers: ['Shift'] });
  await tab.see('4 selected');
  await tab.button('Cancel selected').click();
  await tab.fill({ 'To confirm': 'cancel' });
  await tab.confirm();
  await broker.reaches('cancelled', ...ids);
  await tab.see('available 116');

  await tab.button('Delete all').click();
  await tab.see('60 in a, 60 in b');
  await tab.fill({ 'To confirm': 'delete' });
  const mayLeave = () => tab.page.evaluate(() => dispatchEvent(new Event('beforeunload', { cancelable: true })));
  const whileRunning: boolean[] = [];
  await tab.page.route('**/StartSelectedBulkJob', async (route) => {
    await tab.see('Keep this tab open', tab.dialog);
    whileRunning.push(await mayLeave());
    await route.fallback();
  });
  await tab.confirm();
  await tab.see('No matching tasks');
  assert.deepEqual([...whileRunning, await mayLeave()], [false, false, true]);
  for (const queue of 'ab') await broker.has(queue, { available: 1 });
});

test('live mode adds tasks, but not under the pointer or while tasks are selected', async (t) => {
  const broker = await startBroker(t);
  const enqueue = () => broker.enqueue({ queue: 'q', type: 't' });
  const first = await enqueue();
  const tab = await openTab(t, broker.url, { viewport: { width: 900, height: 900 } });
  await tab.page.clock.install();
  const pollUntil = (what: string, done: () => Promise<unknown>) =>
    until(what, async () => {
      await tab.page.clock.fastForward(2000);
      return done();
    });
  await tab.open('tasks?type=t');
  await tab.button('Live').click();
  const second = await enqueue();
  await pollUntil('the second task', () => tab.row(second).count());

  let total = 2;
  const position = await tab.row(first).boundingBox();
  const staysPaused = async (reason: string) => {
    await tab.see(`Paused: ${reason}`);
    for (let round = 0; round < 2; round++) {
      await enqueue();
      total++;
      await pollUntil('the count', () => tab.page.getByText(`available ${total}`).count());
    }
    assert.deepEqual(await idsIn(tab), [second, first]);
  };
  await tab.row(first).hover();
  await staysPaused('pointer on list');
  await tab.page.getByLabel('Select all').check();
  await tab.page.mouse.move(0, 0);
  await staysPaused('tasks selected');
  await tab.page.locator('.banner').waitFor({ state: 'detached' });
  assert.deepEqual(await tab.row(first).boundingBox(), position);

  await tab.button('Delete selected').click();
  await tab.fill({ 'To confirm': 'q' });
  await tab.confirm();
  await tab.rows(4);
  await tab.page.mouse.move(0, 0);
  const last = await enqueue();
  await pollUntil('live mode to resume', () => tab.row(last).count());
});
