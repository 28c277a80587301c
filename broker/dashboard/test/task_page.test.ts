// What a task's page says about failures, progress and missing payloads, and whom its actions reach.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskSpec, WorkflowStep } from '../src/gen/api';
import { taskLink } from '../src/text/task_link';
import { until } from './support/broker';
import { checkView, openTab, startBroker } from './support/browser';
import { startDurableWorker } from './support/durable_worker';

const traceId = '4bf92f3577b34da6a3ce929d0e0e4736';
const graph = (...steps: WorkflowStep[]): TaskSpec => ({ queue: 'imports', workflow: { name: 'import', steps } });

test('the values in a link are escaped, and a task that lacks one has no link', () => {
  const task = { taskId: '7', spec: { queue: 'a/b:c' }, createTime: '1970-01-01T00:02:00Z' };
  assert.equal(taskLink('https://l/{queue}?{start_ms}-{end_ms}', task, 200_000), 'https://l/a%2Fb%3Ac?60000-260000');
  assert.equal(taskLink('https://l/{task_id}/{trace_id}', task, 0), undefined);
});

test("a task's page", async (t) => {
  const broker = await startBroker(t, {
    options: ['--dev', '--log.level', 'info', '--web.task-link', 'https://logs.invalid/?q="{task_id}"&t={trace_id}'],
  });
  await startDurableWorker(broker);
  await broker.worker('importer', ['imports'], {
    load: 'echo "penstock-progress: 40 page 4" >&2; echo "<b>no route</b>" >&2; exit 1',
    copy: 'echo "penstock-progress: 100 copied" >&2',
  });
  const tab = await openTab(t, broker.url);
  const deadOrder = async (failsInStep: boolean) => {
    const payload = btoa(JSON.stringify(failsInStep));
    const id = await broker.enqueue({ queue: 'orders', type: 'order.ship', payload, retryPolicy: { maxAttempts: 1 } });
    await broker.reaches('dead', id);
    await tab.open(`tasks/${id}`);
  };

  await t.test('selects the failed step of a dead handler, and never a completed one', async () => {
    await deadOrder(true);
    await tab.see('the carrier is down', tab.region('Step ship'));
    await tab.button('Retry from this step').click();
    await tab.see('--from ship', tab.dialog);
    await tab.confirm();
    await deadOrder(false);
    await tab.see('No step has failed');
    assert.equal(await tab.button('Retry from this step').count(), 0);
    await checkView(tab, 'dead-between-steps');
  });

  await t.test('marks a step whose child is being retried', async () => {
    const retryPolicy = { initialBackoff: '3600s', jitter: 0 };
    const id = await broker.enqueue(
      graph({ name: 'nap', sleep: '9999s' }, { name: 'load', task: { type: 'load', retryPolicy } }),
    );
    await until('the failure', async () => (await broker.task(id)).failingStep);
    await tab.open('workflows');
    await tab.see(/Retrying step load: .*<b>no route<\/b>/, tab.row(id));
    await tab.link(id).click();
    await tab.see('<b>no route</b>', tab.region('Failing step'));
    await tab.see('retrying', tab.region('Step load'));
    await checkView(tab, 'retrying');
    await tab.region('Failing step').locator('a.id').click();
    await tab.see('page 4', tab.region('Why this task is waiting'));
  });

  await t.test('refuses a signal for a step that someone else has approved', async () => {
    const id = await broker.enqueue(
      graph({ name: 'first', signal: 'approved' }, { name: 'second', signal: 'approved', dependsOn: ['first'] }),
    );
    await broker.reaches('blocked', id);
    await tab.open(`tasks/${id}`);
    await tab.button('Send signal', tab.region('Step first')).click();
    await tab.see('--step first', tab.dialog);
    await broker.call('WorkflowService/SignalTask', { taskId: id, name: 'approved' });
    await tab.region('Step second').waitFor({ state: 'attached' });
    await tab.dialog.locator('button.main').click();
    await tab.see(/step first is no longer waiting/i, tab.dialog);
    await tab.button('Close', tab.dialog).click();
    assert.equal((await broker.task(id)).currentStep, 'second');
  });

  await t.test('keeps the last progress, offers to keep payloads, and links to the trace', async () => {
    const copy = async () => {
      const headers = { traceparent: `00-${traceId}-00f067aa0ba902b7-01` };
      const id = await broker.enqueue({ queue: 'imports', type: 'copy', headers });
      await broker.reaches('completed', id);
      await tab.open(`tasks/${id}`);
      await tab.see('100% copied', tab.region('Details'));
      return id;
    };
    await copy();
    await broker.paste((await tab.region('Payload').locator('.copyable code').textContent())!);
    const id = await copy();
    assert.equal(await tab.link('Logs and trace').getAttribute('href'), `https://logs.invalid/?q="${id}"&t=${traceId}`);
  });

  await t.test('Task types marks the type that the broker finds failing', async () => {
    await broker.advance(15);
    await broker.enqueueMany(5, () => ({ queue: 'imports', type: 'load' }));
    await until('the finding', async () =>
      (await broker.queue('imports')).findings?.find(({ code }) => code === 'failing'),
    );
    await tab.open('types');
    await tab.see('failing', tab.row('load'));
    assert.doesNotMatch(await tab.row('copy').innerText(), /failing/);
    await checkView(tab, 'types');
  });
});
