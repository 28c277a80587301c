import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkView, openTab, startBroker } from './support/browser';
import { buildProgram } from './support/durable_worker';

const declaringWorker = `
  import { defineTask, Worker } from './src/index';

  const worker = new Worker({ name: 'billing-1' });
  let runs = 0;
  worker.handle(
    defineTask('billing', 'ledger.close', { maxAttempts: 1 }),
    () => {
      if (++runs > 1) throw new Error('ledger is <b>locked</b>');
    },
    { periodic: { name: 'close', cron: '30 2 29 2 *', timeZone: 'Asia/Tokyo' } },
  );
  worker.start();`;

test('a declared schedule shows its outcomes and its worker, and offers no edit or deletion', async (t) => {
  const broker = await startBroker(t);
  broker.node(await buildProgram(broker, declaringWorker));
  const tab = await openTab(t, broker.url, { timezoneId: 'UTC' });
  await tab.open('schedules');
  await tab.see('Declared by worker billing-1');
  const ids: string[] = [];
  for (const state of ['completed', 'dead', 'dead'] as const) {
    ids.push((await broker.call('ScheduleService/RunScheduleNow', { name: 'close' })).taskId!);
    await broker.reaches(state, ids.at(-1)!);
  }
  await tab.open('schedules');
  for (const text of ['failing', 'dead', 'ledger is <b>locked</b>']) await tab.see(text, tab.row('close'));
  assert.equal(await tab.link(/: completed$/).getAttribute('href'), `#/tasks/${ids[0]}`);
  await checkView(tab, 'schedules');

  await tab.link('close').click();
  await tab.see('2 recent runs failed');
  await tab.see('-02-29 02:30:00 Asia/Tokyo', tab.region('Next runs'));
  await tab.button('Pause').waitFor();
  for (const verb of ['Edit', 'Delete']) assert.equal(await tab.button(verb).count(), 0);
  await checkView(tab, 'schedule');
  await tab.link(ids[2]!).click();
  await tab.page.getByRole('heading', { level: 1, name: ids[2] }).waitFor();
});

test('two operators edit a schedule at once, and a repeated Run now enqueues one task', async (t) => {
  const broker = await startBroker(t);
  await broker.paste(
    "penstock schedule create s q t --cron '0 3 29 2 *' --start 2020-01-01T00:00:00Z --overlap cancel",
  );
  const schedule = async () => (await broker.call('ScheduleService/GetSchedule', { name: 's' })).schedule!;
  const [ann, bob] = [await openTab(t, broker.url, { timezoneId: 'UTC' }), await openTab(t, broker.url)];
  for (const tab of [ann, bob]) {
    await tab.open('schedules/s');
    await tab.button('Edit').click();
  }
  await ann.fill({ 'Start time': '', 'End time': '2090-01-01' });
  await ann.see('--no-start', ann.dialog);
  await bob.fill({ Cron: '0 5 29 2 *', 'Time zone': 'Asia/Tokyo', Priority: '9' });
  await bob.confirm();
  await ann.confirm();
  const { times, task } = await schedule();
  assert.deepEqual(times, { cron: '0 5 29 2 *', timeZone: 'Asia/Tokyo', endTime: '2090-01-01T00:00:00Z' });
  assert.equal(task!.priority, 9);

  const loseResponse = { times: 1 };
  await ann.page.route('**/RunScheduleNow', (route) => route.fetch().then(() => route.abort()), loseResponse);
  await ann.button('Run now').click();
  await ann.see('This cancels the previous run', ann.dialog);
  await ann.dialog.locator('button.main').click();
  await ann.dialog.getByRole('alert').waitFor();
  await ann.dialog.locator('button.main').click();
  await ann.see('Enqueued 1 task.');
  assert.equal((await schedule()).firedTotal, '1');
});
