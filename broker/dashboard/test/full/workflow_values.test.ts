// Step results, signal values, progress and durations of workflows.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toBase64 } from '../../src/api/values';
import { span } from '../../src/text/format';
import { Broker, until } from '../support/broker';
import { checkView, openTab } from '../support/browser';
import { startDurableWorker } from '../support/durable_worker';

test('a workflow shows its values to callers with read-payloads, also after it has finished', async (t) => {
  const broker = new Broker({
    rules: [
      '{who: [ann], queues: ["*"], rights: [read, read-payloads]}',
      '{who: [bob], queues: ["*"], rights: [read]}',
    ],
  });
  t.after(() => broker.close());
  const [ann, bob] = [broker.token('ann'), broker.token('bob')];
  await startDurableWorker(await broker.start());
  const taskId = await broker.enqueue({
    ...{ queue: 'orders', type: 'order.fulfil', payloadJson: ['lamp', 'desk'] },
    ...{ uniqueKey: { key: 'order-2001' }, tags: ['customer:42'], keepInput: true },
  });
  await until('the signal step', async () => (await broker.task(taskId)).currentStep === 'approved');
  const signal = (name: string, value: unknown) =>
    broker.call('WorkflowService/SignalTask', {
      taskId,
      name,
      value: { data: toBase64(JSON.stringify(value)), contentType: 'application/json' },
    });
  const large = (end: string) => 'filler '.repeat(8000) + end;

  const tab = await openTab(t, broker.url);
  await tab.open('workflows');
  await tab.signIn(ann);
  await tab.see('Current step: approved', tab.row(taskId));
  await checkView(tab, 'workflow-list');
  await tab.link(taskId).click();
  await tab.see('40% packed', tab.region('What this workflow is waiting for'));
  const timeline = tab.region('Timeline');
  await tab.see('"receipt"', timeline);
  await tab.link('pack', timeline).click();
  await tab.see('"desk"', tab.region('Children of pack'));

  await signal('approved', { by: '<b>ann</b>' });
  await signal('paid', large('in full'));
  for (const end of ['first', 'second']) await signal('note', large(end));
  await tab.link('paid', timeline).click();
  await tab.see(/in full"$/, tab.region('Signal value'));
  await tab.page.getByRole('button', { name: 'View value' }).nth(1).click();
  await tab.see(/second"$/, tab.region('Value of unread signal note'));
  await tab.link('approved', timeline).click();
  await tab.see('cool-off', tab.region('What this workflow is waiting for'));
  await until('two polls without values', () =>
    tab.calls
      .filter(({ method }) => method === 'GetWorkflow')
      .slice(-2)
      .every(({ request }) => !request.includeValues),
  );
  await tab.see('<b>ann</b>', tab.region('Signal value'));
  await checkView(tab, 'workflow-values');

  const reader = await openTab(t, broker.url);
  await reader.open(`workflows/${taskId}?step=charge`);
  await reader.signIn(bob);
  await reader.see('requires the read-payloads permission', reader.region('Step result'));
  assert.doesNotMatch(await reader.page.getByRole('main').innerText(), /receipt|filler|<b>/);

  await broker.call('TaskService/CancelTask', { taskId });
  await broker.reaches('cancelled', taskId);
  await tab.link('paid', timeline).click();
  await tab.see('Truncated: only the first 200 B', tab.region('Signal value'));
  await tab.see('"receipt"', timeline);
  await checkView(tab, 'workflow-finished');
  const { workflowStartTime, endTime } = await broker.task(taskId);
  const elapsedMs = Date.parse(endTime!) - Date.parse(workflowStartTime!);
  await tab.see(`Duration${span(elapsedMs / 1000)}`, tab.region('Details'));
  await tab.open('workflows');
  // The list's duration has microseconds, and may round the other way.
  const listed = await tab.row(taskId).locator('[data-title=Duration]').innerText();
  assert.ok(
    [-1, 1].some((error) => span((elapsedMs + error) / 1000) === listed),
    listed,
  );
});
