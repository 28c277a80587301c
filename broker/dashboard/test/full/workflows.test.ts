// Workflows in the dashboard.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskSpec, WorkflowStep } from '../../src/gen/api';
import { Broker, until } from '../support/broker';
import { checkView, openTab, startBroker, type Tab } from '../support/browser';
import { startDurableWorker } from '../support/durable_worker';
import { prepareNginx } from '../support/nginx';

const graph = (steps: WorkflowStep[], spec: TaskSpec = {}): TaskSpec => ({
  queue: 'imports',
  workflow: { name: 'nightly-import', steps },
  ...spec,
});
const once = (type: string): TaskSpec => ({ type, retryPolicy: { maxAttempts: 1 } });
const approval = graph([{ name: 'approve', signal: 'approved' }]);
const expired = graph([{ name: 'approve', signal: 'approved', timeout: '0.001s' }]);

const node = (tab: Tab, label: string) => tab.region('Graph').locator(`button[title^=${JSON.stringify(label)}]`);
const waitsFor = (tab: Tab, text: string | RegExp) => tab.see(text, tab.region('What this workflow is waiting for'));
const actionsOf = (tab: Tab) => tab.page.locator('main .buttons > button[title]').allTextContents();
const stepsOf = async (broker: Broker, taskId: string) =>
  (await broker.call('WorkflowService/GetWorkflow', { taskId })).steps!;

/** Runs the dialog's equivalent command instead of confirming it. */
async function pasteCommand(tab: Tab, broker: Broker): Promise<void> {
  await broker.paste((await tab.dialog.locator('.copyable code').textContent())!);
  await tab.button('Close', tab.dialog).click();
}

test('a graph is followed live, signalled and completed behind a proxy prefix', async (t) => {
  const broker = await startBroker(t);
  const nginx = await prepareNginx(t);
  await nginx.start(`location /jobs/ { proxy_pass ${broker.url}; proxy_set_header Host $http_host; }`);
  const id = await broker.enqueue(
    graph(
      [
        { name: 'split', task: once('import.split') },
        { name: 'load', task: once('import.load'), forEach: 'split' },
        { name: 'approve', signal: 'approved', timeout: '172800s', dependsOn: ['split'] },
        { name: 'publish', task: once('import.publish'), input: 'approve', dependsOn: ['load'] },
        { name: 'alert', task: once('mail.alert'), dependsOn: ['publish'], when: 'WHEN_FAILURE' },
      ],
      { keepInput: true },
    ),
  );
  await broker.reaches('blocked', id);
  const tab = await openTab(t, `${nginx.url}jobs/`);
  await tab.open('workflows');
  await tab.see('1 workflow, newest first');
  await tab.link(id).click();
  await waitsFor(tab, /no .*worker/i);
  await tab.region('Step split').locator('a.id').click();
  await tab.link(`Step split of workflow ${id}`).click();

  await node(tab, 'split: running').focus();
  for (const key of ['ArrowDown', 'ArrowRight', 'Enter']) await tab.page.keyboard.press(key);
  await tab.see('pending', tab.region('Step approve'));
  await broker.worker('importer', ['imports'], {
    'import.split': 'echo [1,2,3]',
    'import.load': 'cat',
    'import.publish': 'cat',
  });
  await node(tab, 'load: completed, 3 of 3').waitFor();
  await waitsFor(tab, 'approved');
  assert.equal(await tab.page.locator(':focus').getAttribute('title'), 'approve: waiting, signal: approved');
  assert.equal(await tab.region('Graph').locator('[tabindex="0"]').count(), 1);
  assert.doesNotMatch(await tab.page.getByRole('main').innerText(), /6536-/);
  await checkView(tab, 'graph');

  await tab.button('Send signal', tab.region('Step approve')).click();
  await tab.fill({ Payload: '{' });
  await tab.dialog.locator('button.main').click();
  await tab.see('Invalid JSON', tab.dialog);
  await tab.fill({ Payload: '{"order":9007199254740993}' });
  await tab.confirm();
  await tab.see('9007199254740993', tab.region('Result'));
  await node(tab, 'alert: skipped').waitFor();
  assert.equal(await tab.region('Graph').locator('path').count(), 5);
  await node(tab, 'load').click();
  await tab.see('keeps only the counts');

  await tab.button('Rerun').click();
  await tab.confirm();
  await tab.link('View task').click();
  await node(tab, 'approve: waiting').waitFor();
  await tab.button('Send signal').click();
  await pasteCommand(tab, broker);
  await node(tab, 'publish: completed').waitFor();
});

test('a failed graph is retried, also from a step, and its child is rerun and edited', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('importer', ['imports'], {
    fetch: 'echo 1',
    check: 'grep fixed || { echo "<b>bad row</b>" >&2; exit 1; }',
  });
  const name = '-<i>fetch</i> & #?/ü';
  const id = await broker.enqueue(
    graph([
      { name, task: once('fetch') },
      { name: 'check', task: once('check'), dependsOn: [name] },
    ]),
  );
  const firstChild = async () => {
    await broker.reaches('dead', id);
    return (await stepsOf(broker, id))[0]!.taskId;
  };
  const original = await firstChild();
  const tab = await openTab(t, broker.url);
  await tab.open('dead');
  await tab.see(/Child failed/, tab.row('nightly-import'));
  await tab.open(`tasks/${id}`);
  await tab.see('<b>bad row</b>', tab.region('Step check'));
  await tab.see('<b>bad row</b>', tab.region('Timeline'));
  assert.deepEqual(await actionsOf(tab), ['Retry workflow', 'Rerun', 'Delete', 'Retry from this step']);
  await checkView(tab, 'failed');
  await tab.button('Retry workflow').click();
  await tab.confirm();
  assert.equal(await firstChild(), original);
  assert.equal((await broker.task((await stepsOf(broker, id))[1]!.taskId!)).attempts!.length, 2);

  await tab.link(name, tab.region('Timeline')).click();
  for (const submit of [() => tab.confirm(), () => pasteCommand(tab, broker)]) {
    const before = await firstChild();
    await tab.button('Retry from this step', tab.region(`Step ${name}`)).click();
    await submit();
    assert.notEqual(await firstChild(), before);
  }

  await tab.open(`tasks/${(await stepsOf(broker, id))[1]!.taskId}`);
  await tab.button('Rerun').click();
  await tab.see('The new task has no parent', tab.dialog);
  await tab.confirm();
  await tab.button('Edit and retry').click();
  await tab.fill({ Payload: 'fixed' });
  await tab.confirm();
  await broker.reaches('completed', id);
});

test('a durable handler shows its steps and unread signals', async (t) => {
  const broker = await startBroker(t);
  await startDurableWorker(broker);
  const id = await broker.enqueue({ queue: 'orders', type: 'order.fulfil', payloadJson: [1, 2, 3] });
  const tab = await openTab(t, broker.url);
  await tab.open(`tasks/${id}`);
  await node(tab, 'paid: waiting').waitFor();
  await waitsFor(tab, 'approved');
  for (const name of ['early', 'approved', 'paid']) {
    await tab.button('Send signal').click();
    await tab.fill({ 'Signal name': name });
    await tab.confirm();
  }
  await tab.see('Sleeps until', tab.region('Step cool-off'));
  await waitsFor(tab, 'cool-off');
  await tab.see('early', tab.region('Unread signals'));
  assert.equal(await tab.region('Graph').locator('path').count(), 5);
  await checkView(tab, 'handler');
  await tab.button('Cancel workflow').click();
  await tab.confirm();
  await node(tab, 'cool-off: cancelled').waitFor();
});

test('1,000 parallel steps fit on the screen, and the failed one is easy to find', async (t) => {
  const broker = await startBroker(t);
  const shards = Array.from({ length: 998 }, (_, index): WorkflowStep => ({
    name: `shard-${index}`,
    dependsOn: ['start'],
    ...(index === 700
      ? { signal: 'never', timeout: '0.001s' }
      : { sleep: index < 900 ? `${index / 1000}s` : '86400s' }),
  }));
  const id = await broker.enqueue(
    graph([
      { name: 'start', sleep: '0s' },
      ...shards,
      { name: 'merge', task: once('merge'), dependsOn: shards.map(({ name }) => name!) },
    ]),
  );
  const tab = await openTab(t, broker.url);
  await tab.open(`workflows/${id}`);
  await tab.see('998 steps in parallel');
  await tab.see('900 completed', tab.region('Graph'));
  await tab.see('Timed out', tab.region('Step shard-700'));
  assert.ok(
    await tab.page
      .locator('.graph')
      .evaluate((view) => view.scrollHeight <= 800 && view.scrollWidth <= view.clientWidth),
  );
  await checkView(tab, 'wide');
  await tab.button('1 failed', tab.region('Timeline')).click();
  await tab.rows(1);
  await tab.button('1,000 total', tab.region('Timeline')).click();
  await tab.page.getByLabel('Search steps').fill('merge');
  await tab.link('merge', tab.region('Timeline')).click();
  await tab.see('Show all 998', tab.region('Step merge'));
});

test('a deep graph opens at its current step, and updates keep the scroll position', async (t) => {
  const broker = await startBroker(t);
  const steps = Array.from({ length: 1000 }, (_, index): WorkflowStep => ({
    name: `step-${index}`,
    dependsOn: [index - 3, index - (index % 3) - 2]
      .filter((other) => other >= 0)
      .map((other) => `step-${other}`)
      .filter((name, at, names) => names.indexOf(name) === at),
    ...(index === 61 || index === 91 ? { signal: 'go' } : { sleep: '0s' }),
  }));
  const taskId = await broker.enqueue(graph(steps));
  await until('the signal step', async () => (await stepsOf(broker, taskId))?.[60]?.endTime);
  const tab = await openTab(t, broker.url);
  await tab.open(`workflows/${taskId}`);
  const view = tab.page.locator('.graph');
  await until('the graph to scroll', () => view.evaluate(({ scrollTop }) => scrollTop > 1000));
  await view.evaluate((element) => (element.scrollTop = 300));
  await broker.call('WorkflowService/SignalTask', { taskId, name: 'go' });
  await node(tab, 'step-91: waiting').waitFor();
  assert.equal(await view.evaluate(({ scrollTop }) => scrollTop), 300);
});

test('a fan-out of 100,000 shows its progress and leads to its failed children', async (t) => {
  const broker = await startBroker(t);
  const taskId = await broker.enqueue(
    graph(
      [
        { name: 'load', task: once('import.load'), forEach: '$input' },
        { name: 'merge', task: once('import.merge'), input: 'load' },
      ],
      { payloadJson: Array(100_000).fill(0) },
    ),
  );
  await until('all children', async () => (await stepsOf(broker, taskId))?.[0]?.sealed);
  const cancel = async (offset: number) => {
    const { children } = await broker.call('WorkflowService/ListStepChildren', {
      taskId,
      step: 'load',
      offset,
      pageSize: 1,
    });
    await broker.call('TaskService/CancelTask', { taskId: children![0]!.taskId });
    return children![0]!.taskId!;
  };
  for (let offset = 0; offset < 99_000; offset += 9000) await cancel(offset);
  const tab = await openTab(t, broker.url);
  await tab.open(`workflows/${taskId}`);
  const children = tab.region('Children of load');
  await node(tab, 'load: running, 0 of 100,000 completed, 11 failed').waitFor();
  await tab.see('81,000', children);
  assert.ok((await tab.page.locator('main *').count()) < 1000);
  await checkView(tab, 'fan-out');

  await tab.button('Next', children).click();
  await tab.see('90,000', children);
  await tab.link(await cancel(99_999), children).click();
  await tab.see('Payload');
  await tab.page.goBack();
  await tab.see('99,999', children);
  await children.getByLabel('Index').fill('54321');
  await tab.button('Go', children).click();
  await tab.row('54,321').getByRole('link').click();
  await tab.link(`Step load, index 54,321, of workflow ${taskId}`).click();
  await tab.link('Open in the task list').click();
  await tab.rows(100);
  assert.equal(await tab.page.getByLabel('Parent workflow').inputValue(), taskId);
});

test('a redrive lists compensated workflows, and a retry is refused', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('w', ['imports'], { charge: 'true', refund: 'true' });
  const task = graph([
    { name: 'charge', task: once('charge') },
    { name: 'approve', signal: 'approved', timeout: '0.001s', dependsOn: ['charge'] },
    { name: 'refund', task: once('refund'), dependsOn: ['approve'], when: 'WHEN_FAILURE' },
  ]);
  const id = await broker.enqueue(task);
  await broker.reaches('dead', id);
  const tab = await openTab(t, broker.url);
  for (const [page, verb, warning] of [
    ['dead', 'Redrive', `must run again: ${id}`],
    [`tasks/${id}`, 'Retry workflow', `workflow retry ${id} --from charge`],
  ] as const) {
    await tab.open(page);
    await tab.button(verb).click();
    await tab.dialog.locator('button.main').click();
    await tab.see(new RegExp(warning), tab.dialog);
    await tab.page.keyboard.press('Escape');
  }
  await tab.open('bulk');
  await tab.see(new RegExp(`must run again: ${id}`));
});

test('workflow actions follow the permissions', async (t) => {
  const offered = {
    read: [[], []],
    enqueue: [['Send signal', 'Send signal'], []],
    operate: [
      ['Cancel workflow', 'Delete'],
      ['Retry workflow', 'Delete', 'Retry from this step'],
    ],
  };
  const rules = Object.keys(offered).map(
    (right) => `{who: [${right}], queues: [imports], rights: [${[...new Set(['read', right])]}]}`,
  );
  const broker = new Broker({ rules });
  t.after(() => broker.close());
  const users = Object.entries(offered).map(([name, actions]) => ({ token: broker.token(name), actions }));
  await broker.start();
  for (const { token, actions } of users) {
    const ids = [await broker.enqueue(approval), await broker.enqueue(expired)] as const;
    await broker.reaches('blocked', ids[0]);
    await broker.reaches('dead', ids[1]);
    const tab = await openTab(t, broker.url);
    await tab.open('workflows');
    await tab.signIn(token);
    for (const [index, id] of ids.entries()) {
      await tab.open(`workflows/${id}`);
      await node(tab, 'approve').waitFor();
      assert.deepEqual(await actionsOf(tab), actions[index]);
      const [first] = actions[index]!;
      if (!first) continue;
      await tab.button(first).click();
      await tab.confirm();
    }
  }
});

test('blocked workflows are counted, filtered, cancelled in bulk and deleted with their queue', async (t) => {
  const broker = await startBroker(t);
  const plain = await broker.enqueue({ queue: 'imports', type: 'plain' });
  const nested = graph([{ name: 'inner', task: approval }]);
  const [parent, selected, last] = (await broker.enqueueMany(3, (index) => (index === 0 ? nested : approval))) as [
    string,
    string,
    string,
  ];
  await until('four blocked tasks', async () => (await broker.queue('imports')).stats?.blocked === '4');
  const tab = await openTab(t, broker.url);
  await tab.open('');
  await tab.see('4', tab.row('imports').locator('[data-title=Blocked]'));
  await checkView(tab, 'overview');
  await tab.link('4 blocked').click();
  await tab.rows(4);
  await checkView(tab, 'list');
  await tab.row(selected).getByRole('checkbox').check();
  await tab.button('Cancel selected').click();
  await tab.fill({ 'To confirm': 'imports' });
  await tab.confirm();
  await broker.reaches('cancelled', selected);

  await tab.open(`workflows?queue=imports&parent=${parent}`);
  await tab.rows(1);
  assert.ok(!(await broker.paste((await tab.page.locator('.copyable code').textContent())!)).includes(last));
  await tab.button('Cancel all').click();
  await tab.see('1 task will be cancelled');
  await pasteCommand(tab, broker);
  await broker.reaches('dead', parent);
  await tab.open('workflows?queue=imports');
  await tab.button('Cancel all').click();
  await tab.see('1 task will be cancelled');
  await tab.fill({ 'To confirm': 'imports' });
  await tab.confirm();
  await broker.reaches('cancelled', last);
  assert.equal((await broker.task(plain)).state, 'TASK_STATE_AVAILABLE');

  // Deleting a parent cancels its children, which must not be mistaken for new activity in the queue.
  const fanOut = graph([{ name: 'load', task: once('load'), forEach: '$input' }], { payloadJson: Array(2500).fill(0) });
  await broker.reaches('blocked', await broker.enqueue(nested), await broker.enqueue(fanOut));
  await broker.has('imports', { available: 2501 });
  await tab.open('queues/imports');
  await tab.button('Purge').click();
  await tab.see('2,504 tasks will be deleted');
  await tab.button('Close', tab.dialog).click();
  await tab.button('Delete').click();
  await tab.fill({ 'To confirm': 'imports' });
  await tab.confirm();
  await assert.rejects(broker.queue('imports'), /not_found/);
});

test('a second cancellation says how to stop a cleanup step', async (t) => {
  const broker = await startBroker(t);
  const id = await broker.enqueue(
    graph([
      { name: 'wait', sleep: '86400s' },
      { name: 'cleanup', task: once('cleanup'), dependsOn: ['wait'], when: 'WHEN_ALWAYS' },
    ]),
  );
  await broker.reaches('blocked', id);
  const tab = await openTab(t, broker.url);
  await tab.open(`workflows/${id}`);
  await tab.button('Cancel workflow').click();
  await tab.confirm();
  await waitsFor(tab, 'will be cancelled once');
  await tab.button('Cancel workflow').click();
  await tab.see('To stop a cleanup step, cancel its task', tab.dialog);
});

test('editing a schedule or an unstarted graph keeps its steps', async (t) => {
  const broker = await startBroker(t);
  const task = graph([{ name: 'load', task: { type: 'load', payload: btoa('kept') } }], { payloadJson: 1 });
  await broker.call('ScheduleService/CreateSchedule', {
    schedule: { name: 'nightly', times: { interval: '86400s' }, task },
  });
  const id = await broker.enqueue({ ...task, delay: '86400s' });
  const tab = await openTab(t, broker.url);
  for (const address of ['schedules/nightly', `workflows/${id}`]) {
    await tab.open(address);
    await tab.see('nightly-import');
    await tab.button('Edit').click();
    await tab.fill({ Payload: '2' });
    assert.equal(await tab.dialog.getByLabel('Task type').count(), 0);
    await tab.confirm();
  }
  await node(tab, 'load: pending').waitFor();
  const { schedule } = await broker.call('ScheduleService/GetSchedule', { name: 'nightly' });
  for (const spec of [schedule!.task!, (await broker.task(id)).spec!]) {
    assert.equal(atob(spec.payload!), '2');
    assert.equal(atob(spec.workflow!.steps![0]!.task!.payload!), 'kept');
  }
});
