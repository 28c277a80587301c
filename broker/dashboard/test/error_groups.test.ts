import assert from 'node:assert/strict';
import { test } from 'node:test';
import { groupDead } from '../src/rules/dead_groups';
import { checkView, openTab, startBroker } from './support/browser';
import { failAsTold, once } from './support/scenes';

const groupsOf = (...messages: string[]) => groupDead(messages.map((message) => ({ lastError: { message } })));

test('status codes and column names are kept apart, and other differences are listed as variants', () => {
  const distinct = ['API returned 503', 'API returned 402', 'column "a" is null', 'column "b" is null'];
  assert.deepEqual(
    groupsOf(...distinct).map(({ message }) => message),
    distinct,
  );
  const [{ message, variants } = {}] = groupsOf('gateway said 402', 'gateway said 503', 'gateway said 503');
  assert.equal(message, 'gateway said …');
  assert.deepEqual(variants, [
    { text: '503', tasks: 2 },
    { text: '402', tasks: 1 },
  ]);
});

test('retrying and dead-lettered tasks are grouped by error, and snoozed tasks are not', async (t) => {
  const broker = await startBroker(t);
  await broker.paste('penstock queue create parked; penstock queue create mail --dead-letter-queue parked');
  await broker.worker('w', ['mail', 'shop'], { t: failAsTold });
  const retryPolicy = { initialBackoff: '3600s', maxBackoff: '3600s', jitter: 0 };
  await broker.enqueueMany(2, (at) => ({ queue: 'mail', type: 't', payloadText: `no user ${at}`, ...once }));
  await broker.enqueue({ queue: 'shop', type: 't', payloadText: 'out of stock', ...once });
  const failing = await broker.enqueueMany(3, (at) => ({
    ...{ queue: 'shop', type: 't', retryPolicy },
    payloadText: `API returned ${at === 0 ? 402 : 503}`,
  }));
  const snoozed = await broker.enqueue({ queue: 'polls', type: 't' });
  const { deliveries: [leased] = [] } = await broker.call('WorkerService/Lease', { queues: ['polls'] });
  await broker.call('WorkerService/Finish', {
    queue: 'polls',
    outcomes: [{ taskId: snoozed, fencingToken: leased!.fencingToken, snoozed: { delay: '3600s' } }],
  });
  await broker.reaches('retryable', ...failing, snoozed);
  await broker.has('parked', { available: 2 });
  await broker.has('shop', { dead: 1 });
  for (const name of ['mail', 'shop']) await broker.call('AdminService/PauseQueue', { name });

  const tab = await openTab(t, broker.url);
  await tab.open('dead');
  const errorsIn = async (title: string) => {
    await tab.region(title).locator('tbody').waitFor();
    return tab.region(title).locator('td[data-title="Error"] a').allTextContents();
  };
  assert.deepEqual(await errorsIn('Retrying tasks by error'), ['API returned 503', 'API returned 402']);
  assert.deepEqual(await errorsIn('Dead-lettered tasks by error'), ['no user …']);
  await tab.see('2 variants', tab.row('no user'));
  await checkView(tab, 'error-groups');

  await tab.button('Redrive', tab.row('no user')).click();
  await tab.confirm();
  await broker.has('mail', { available: 2 });
  await tab.link('API returned 503').click();
  await tab.rows(2);
  await tab.button('Retry group').click();
  await tab.confirm();
  await broker.has('shop', { available: 2 });

  await tab.open('tasks?state=retryable');
  await tab.see(/^snoozed$/, tab.row(snoozed));
  await tab.see(/^retryable$/, tab.row(failing[0]!));
});
