// Bulk actions affect only the tasks that were shown and counted.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toTaskState } from '../src/api/values';
import { openTab, startBroker } from './support/browser';
import { failAsTold, once } from './support/scenes';

test('tasks that arrive after the count are not affected', async (t) => {
  const broker = await startBroker(t);
  const tab = await openTab(t, broker.url);
  const cases = [
    ['dead?queue=', 'Delete', 'dead'],
    ['dead?queue=', 'Redrive', 'dead'],
    ['dead?queue=', 'Delete all', 'dead'],
    ['tasks?queue=', 'Cancel all', 'scheduled'],
    ['tasks?state=scheduled&queue=', 'Retry all', 'scheduled'],
    ['queues/', 'Purge', 'scheduled'],
    ['queues/', 'Delete', 'scheduled'],
  ] as const;
  await broker.worker(
    'w',
    cases.map((_, at) => `q${at}`),
    { t: 'echo failed >&2; exit 1' },
  );
  for (const [at, [page, verb, state]] of cases.entries()) {
    await t.test(`${verb} on ${page}`, async () => {
      const queue = `q${at}`;
      const task = () => ({ queue, type: 't', ...(state === 'dead' ? once : { delay: '9000s' }) });
      await broker.reaches(state, ...(await broker.enqueueMany(3, task)));
      await tab.open(page + queue);
      await tab.page.reload();
      await tab.button(verb).click();
      await tab.see(/\b3 .*tasks/, tab.dialog.locator('.concerns'));
      const late = await broker.enqueue(task());
      await broker.reaches(state, late);
      await broker.call('AdminService/PauseQueue', { name: queue });
      if (!verb.startsWith('Re')) await tab.fill({ 'To confirm': queue });
      await tab.dialog.locator('button.main').click();
      const outcome = await tab.page.locator('.toast, dialog [role=alert]').textContent();
      const { tasks = [] } = await broker.call('TaskService/ListTasks', {
        filter: { queue, states: [toTaskState(state)] },
      });
      assert.deepEqual(
        tasks.map(({ taskId }) => taskId),
        [late],
      );
      assert.match(
        outcome!,
        page === 'queues/' && verb === 'Delete' ? /^3 tasks deleted. The queue was kept/ : /^3 tasks/,
      );
    });
  }
});

test('deleting a queue counts its finished tasks, and keeps a result that arrives after the count', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('w', ['q'], { t: 'true' });
  await broker.reaches('completed', await broker.enqueue({ queue: 'q', type: 't' }));
  const tab = await openTab(t, broker.url);
  await tab.open('queues/q');
  await tab.button('Delete').click();
  await tab.see('1 finished task will be deleted');
  const late = await broker.enqueue({ queue: 'q', type: 't' });
  await broker.reaches('completed', late);
  await tab.fill({ 'To confirm': 'q' });
  await tab.button('Delete', tab.dialog).click();
  await tab.see('The queue was kept', tab.dialog.getByRole('alert'));
  await broker.reaches('completed', late);
});

test('a group lists its own tasks, and a task that was redriven in the meantime is not deleted', async (t) => {
  const broker = await startBroker(t, { options: ['--web.environment', 'staging'] });
  await broker.worker('w', ['q'], { t: failAsTold });
  const fail = (error: string) => (at: number) => ({
    queue: 'q',
    type: 't',
    payloadText: `${error} ${at} not found`,
    ...once,
  });
  await broker.enqueueMany(2, fail('table'));
  const [redriven] = await broker.enqueueMany(3, fail('user'));
  await broker.has('q', { dead: 5 });
  await broker.call('AdminService/PauseQueue', { name: 'q' });
  const tab = await openTab(t, broker.url);
  await tab.open('dead');
  await tab.link('user … not found').click();
  await tab.rows(3);
  await tab.button('Delete group').click();
  await tab.see('3 tasks will be deleted', tab.dialog);
  await tab.see('staging', tab.dialog);
  await tab.see('staging', tab.page.locator('.menu'));
  assert.match(await tab.page.title(), /staging/);
  await broker.call('TaskService/RetryTask', { taskId: redriven });
  await tab.fill({ 'To confirm': 'q' });
  await tab.confirm();
  await tab.see('2 tasks deleted. Skipped 1 task');
  await broker.has('q', { dead: 2, available: 1 });
});
