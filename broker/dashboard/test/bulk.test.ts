// Bulk actions apply to what the page showed, and report what happened.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from './support/broker';
import { checkView, openTab, startBroker } from './support/browser';
import { failAsTold, once } from './support/scenes';

test('bulk actions', async (t) => {
  const broker = await startBroker(t);
  const tab = await openTab(t, broker.url);
  const gate = broker.gate('finish');
  // This handler ignores the request to stop.
  const handlers = { fail: failAsTold, done: 'true', slow: `trap '' TERM; ${gate.wait}` };
  await broker.worker('w', ['retry', 'stale', 'rerun'], handlers);
  const open = async (address: string) => {
    await tab.open(address);
    await tab.page.reload();
  };
  const dead = async (queue: string, count: number) => {
    const ids = await broker.enqueueMany(count, () => ({ queue, type: 'fail', payloadText: 'refused', ...once }));
    await broker.reaches('dead', ...ids);
    return ids;
  };
  const dieAgain = async (taskId: string) => {
    const { attempt = 0 } = await broker.task(taskId);
    await broker.call('TaskService/RetryTask', { taskId });
    await until('another attempt', async () => (await broker.task(taskId)).attempt === attempt + 1);
    await broker.reaches('dead', taskId);
  };

  await t.test('a retry leaves future tasks, and its job links to the retried ones', async () => {
    const [retried] = await dead('retry', 1);
    await broker.enqueueMany(3, () => ({ queue: 'retry', type: 'done', delay: '2592000s' }));
    await broker.call('AdminService/PauseQueue', { name: 'retry' });
    await open('tasks?queue=retry');
    await tab.button('Retry all').click();
    for (const text of ['1 task will be retried', /^1 dead$/, '3 scheduled or snoozed tasks will be left waiting'])
      await tab.see(text, tab.dialog);
    await checkView(tab, 'retry-all');
    await tab.confirm();
    await tab.see('1 task retried. Left 3 scheduled or snoozed tasks waiting.');
    await broker.has('retry', { scheduled: 3, available: 1 });
    await tab.open('bulk');
    await tab.link('retry in retry').click();
    await tab.row(retried!).waitFor();
    await tab.rows(1);
  });

  await t.test('a cancellation beside a live worker counts the running tasks apart', async () => {
    await broker.worker('busy', ['cancel'], handlers, 2);
    await broker.enqueueMany(2, () => ({ queue: 'cancel', type: 'slow' }));
    await broker.has('cancel', { running: 2 });
    await broker.enqueueMany(5, () => ({ queue: 'cancel', type: 'slow', delay: '9000s' }));
    await open('tasks?worker=busy');
    await tab.see('2 tasks, newest first');
    await open('tasks?queue=cancel');
    await tab.button('Cancel all').click();
    await tab.see('5 scheduled, 2 running', tab.dialog);
    await tab.fill({ 'To confirm': 'cancel' });
    await tab.confirm();
    await tab.see('5 tasks cancelled. 2 running tasks asked to stop');
    gate.open();
    await broker.has('cancel', { scheduled: 0, running: 0 });
  });

  await t.test('tasks that have died again since the page showed them are not deleted', async () => {
    const [before, during] = (await dead('stale', 3)) as [string, string];
    await open('dead?queue=stale');
    await tab.row('refused').waitFor();
    await dieAgain(before);
    await tab.button('Delete', tab.row('refused')).click();
    for (const text of ['2 tasks will be deleted', 'Skipping 1 task that changed']) await tab.see(text, tab.dialog);
    await dieAgain(during);
    await tab.fill({ 'To confirm': 'stale' });
    await tab.confirm();
    await tab.see('1 task deleted. Skipped 1 task');
    await broker.reaches('dead', before, during);

    await open(`tasks/${before}`);
    await tab.button('Delete').click();
    await dieAgain(before);
    await tab.button('Delete', tab.dialog).click();
    await tab.see('has changed since you saw it', tab.dialog);
    await broker.reaches('dead', before);
  });

  await t.test('a rerun counts only the tasks whose input was kept', async () => {
    const ids = await broker.enqueueMany(3, (at) => ({ queue: 'rerun', type: 'done', keepInput: at === 0 }));
    await broker.reaches('completed', ...ids);
    await open('tasks?queue=rerun');
    await tab.button('Rerun all').click();
    for (const text of ['1 task will be rerun', '2 tasks cannot be rerun']) await tab.see(text, tab.dialog);
  });

  await t.test('an action uses the filter and the time with which the list was loaded', async () => {
    await broker.enqueue({ queue: 'aged', type: 't' });
    await open('tasks?queue=aged');
    await tab.rows(1);
    const bar = tab.page.getByRole('search');
    await bar.getByText('More filters').click();
    await tab.fill({ 'Created before': '0' }, bar);
    await tab.see('The filter has changed');
    assert.equal(await tab.button('Cancel all').count(), 0);
    await tab.button('Search').click();
    await tab.button('Cancel all').waitFor();
    const searches = tab.calls.filter(({ method, request }) => method === 'SearchTasks' && !request.countOnly);
    const { endCreateTime } = searches.at(-1)!.request.filter as { endCreateTime: string };
    await broker.enqueueMany(5, () => ({ queue: 'aged', type: 't' }));
    await tab.see('1 task, newest first');
    await tab.button('Cancel all').click();
    await tab.see('1 task will be cancelled', tab.dialog);
    await tab.see(endCreateTime, tab.dialog);
  });
});
