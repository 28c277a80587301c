// Edit dialogs with two operators, on a slow link, and with invalid values.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Route } from 'playwright-core';
import { until } from './support/broker';
import { checkView, openTab, startBroker, type Tab } from './support/browser';

type Fill = Record<string, string>;

async function edit(tab: Tab, fill: Fill): Promise<void> {
  await tab.button('Edit').click();
  await tab.fill(fill);
}

async function refused(tab: Tab, text: string | RegExp): Promise<void> {
  await tab.dialog.locator('button.main').click();
  await tab.see(text, tab.dialog.getByRole('alert'));
  await tab.button('Close', tab.dialog).click();
}

test('edits', async (t) => {
  const broker = await startBroker(t);
  const [ann, bob] = [await openTab(t, broker.url), await openTab(t, broker.url)];
  const throttle = async (name: string) => (await broker.call('ThrottleService/GetThrottle', { name })).throttle!;
  const openBoth = (address: string) => Promise.all([ann.open(address), bob.open(address)]);

  for (const way of ['button', 'command']) {
    /** Bob saves while Ann's dialog is open. */
    const overlap = async (byAnn: Fill, byBob: Fill) => {
      await edit(ann, byAnn);
      await edit(bob, byBob);
      await bob.confirm();
      if (way === 'button') return ann.confirm();
      await broker.paste((await ann.dialog.locator('code').textContent())!);
      await ann.button('Close', ann.dialog).click();
    };

    await t.test(`two operators keep each other's queue settings, by the ${way}`, async () => {
      await broker.paste(`penstock queue create events-${way}
        penstock queue create ${way} --events-queue events-${way} --events-result yes`);
      await openBoth(`queues/${way}`);
      await overlap(
        { 'Max backoff': '2h', 'Event states': 'dead' },
        { 'Max attempts': '3', 'Results in events': 'no' },
      );
      const { retryPolicy, events } = (await broker.queue(way)).settings!;
      assert.deepEqual([retryPolicy!.maxAttempts, retryPolicy!.maxBackoff], [3, '7200s']);
      assert.deepEqual(events, { queue: `events-${way}`, states: ['TASK_STATE_DEAD'] });
    });

    await t.test(`two operators keep each other's limits and breaker settings, by the ${way}`, async () => {
      await broker.paste(`penstock throttle create ${way} --queue none --rate 1/m --burst 1 --error-type Timeout`);
      await openBoth(`throttles/${way}`);
      await overlap({ 'Rate limit': '60/h', 'Failure threshold': '80' }, { Burst: '2', Window: '5' });
      const breaker = { failurePercent: 80, window: 5, openFor: '10s', maxOpenFor: '300s' };
      let stored = await throttle(way);
      assert.deepEqual(stored.rate, { tasks: 60, period: '3600s', burst: 2 });
      assert.deepEqual(stored.circuitBreaker, { ...breaker, errorTypes: ['Timeout'] });

      await overlap({ Burst: '', 'Error types': '' }, { 'Rate limit': '7/s', Window: '9' });
      stored = await throttle(way);
      assert.deepEqual(stored.rate, { tasks: 7, period: '1s' });
      assert.deepEqual(stored.circuitBreaker, { ...breaker, window: 9 });
    });
  }

  await t.test("an edit of a task does not overwrite another operator's", async () => {
    const id = await broker.enqueue({ queue: 'tasks', type: 't', payloadText: 'old' });
    await openBoth(`tasks/${id}`);
    await edit(ann, { Priority: '9' });
    await edit(bob, { Payload: 'new' });
    await bob.confirm();
    await refused(ann, /revision/);
    await edit(ann, { Priority: '9' });
    await ann.confirm();
    const { priority, spec } = await broker.task(id);
    assert.deepEqual([priority, atob(spec!.payload!)], [9, 'new']);
  });

  await t.test('a dialog that is reopened before the save has arrived shows the saved value', async () => {
    await broker.paste('penstock queue create slow');
    await ann.open('queues/slow');
    const held = new Promise<Route>((resolve) => void ann.page.route('**/UpdateQueue', resolve, { times: 1 }));
    await edit(ann, { 'Max attempts': '3' });
    await ann.button('Save', ann.dialog).click();
    await ann.button('Close', ann.dialog).click();
    await ann.button('Edit').click();
    await ann.see('Loading…', ann.dialog);
    await (await held).continue();
    assert.equal(await ann.dialog.getByLabel('Max attempts').inputValue(), '3');
    await ann.button('Close', ann.dialog).click();
  });

  await t.test('invalid values are refused under the label of their field', async () => {
    await broker.paste('penstock queue create strict; penstock throttle create strict --queue none --window 5');
    await ann.open('queues/strict');
    for (const [fill, text] of [
      [{ 'Max attempts': '0' }, /^Max attempts must be at least 1/],
      [{ 'Max crashes': '0' }, /^Max crashes must be at least 1/],
      [{ 'Run timeout': '0' }, /^Run timeout: /],
      [{ 'Initial backoff': '1m', 'Max backoff': '1s' }, /^Max backoff: /],
    ] as const) {
      await edit(ann, fill);
      await refused(ann, text);
    }
    assert.equal((await broker.queue('strict')).chosenSettings, undefined);
    await ann.open('throttles/strict');
    for (const [fill, text] of [
      [{ 'Rate limit': '1/s', Burst: '0' }, /^Burst must be at least 1/],
      [{ Burst: '5' }, /^Burst: requires a rate limit/],
      [{ 'Initial open time': '2m', 'Max open time': '1m' }, /^Max open time: .* than Initial open time/],
    ] as const) {
      await edit(ann, fill);
      await refused(ann, text);
    }
  });

  await t.test('the CLI names its flags in errors', async () => {
    await broker.paste('penstock queue create flags; penstock throttle create flags --queue none --window 5');
    for (const [line, text] of [
      ['queue update flags --initial-backoff 1m --max-backoff 1s', /penstock: --max-backoff: /],
      ['queue update flags --events-queue "a b"', /penstock: --events-queue: /],
      ['throttle update flags --queue "a b"', /penstock: --queue: /],
      ['throttle update flags --burst 5', /penstock: --burst: requires a rate limit/],
      ['throttle update flags --open-for 2m --max-open-for 1m', /--max-open-for: must not be shorter than --open-for;/],
    ] as const) {
      await assert.rejects(broker.paste(`penstock ${line}`), text);
    }
  });

  await t.test('a throttle takes a list of groups, and shows how many tasks it holds', async () => {
    await ann.open('throttles');
    await ann.button('Create throttle').click();
    await ann.fill({ Name: 'tenants', Groups: 'foo, bar inc', 'Count per': 'group', 'Rate limit': '1/h' });
    await ann.see("--group foo --group 'bar inc'", ann.dialog);
    await ann.confirm();
    assert.deepEqual((await throttle('tenants')).groups, ['foo', 'bar inc']);
    await broker.paste('penstock throttle create whole --type plain --rate 1/h');
    await broker.enqueueMany(10, (at) => ({ queue: 'held', type: 't', group: at < 6 ? 'foo' : 'bar inc' }));
    await broker.enqueueMany(30, (at) => ({ queue: 'held', type: 'plain', group: `other-${at % 3}` }));
    await broker.worker('w', ['held'], { t: 'true', plain: 'true' });
    await until('29 throttled tasks', async () => (await throttle('whole')).throttledTasks === '29');
    await until('8 throttled tasks', async () => (await throttle('tenants')).throttledTasks === '8');
    assert.match(await broker.paste('penstock throttle get whole'), /throttled +29 tasks/);
    await ann.open('throttles/tenants');
    await ann.see('8 tasks', ann.region('Details'));
    assert.equal(await ann.row('group foo').getByRole('cell').last().textContent(), '5');
    await checkView(ann, 'throttle');
    await edit(ann, { Burst: '2' });
    await checkView(ann, 'edit-throttle');
    await ann.button('Close', ann.dialog).click();
  });

  await t.test('deleting a queue names its schedules, and spares the tasks of a dead-letter queue', async () => {
    await broker.enqueue({ queue: 'doomed', type: 't' });
    await broker.paste(`penstock schedule create nightly doomed t --every 24h
      penstock queue create source --dead-letter-queue doomed`);
    await ann.open('queues/doomed');
    await ann.button('Delete').click();
    await ann.see('dead-letter queue of source', ann.dialog);
    await ann.fill({ 'To confirm': 'doomed' });
    assert.ok(await ann.dialog.locator('button.main').isDisabled());
    await ann.button('Close', ann.dialog).click();

    await broker.paste('penstock queue update source --reset dead-letter-queue');
    await ann.button('Delete').click();
    await ann.see('fed by 1 schedule: nightly', ann.dialog);
    assert.match(await broker.paste('penstock queue delete doomed --force 2>&1'), /schedule nightly enqueues/);
  });
});
