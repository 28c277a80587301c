// Each action is done twice, on twins: by its button, and by the line that its dialog shows.
import assert from 'node:assert/strict';
import { once as event } from 'node:events';
import { test } from 'node:test';
import { bothWays } from './support/both_ways';
import { until } from './support/broker';
import { openTab, startBroker } from './support/browser';
import { failAsTold, once } from './support/scenes';

const awkward = `-it's "$HOME" & more`;

bothWays('a queue is paused, resumed, drained, changed, filled, purged and deleted', async (broker, tab, act) => {
  const name = '-mail/eu';
  await broker.enqueueMany(3, () => ({ queue: name, type: 'send' }));
  const queue = () => broker.queue(name);
  await tab.open(`queues/${encodeURIComponent(name)}`);

  await act('Pause', { says: '3 waiting tasks' });
  assert.equal((await queue()).paused, true);
  await act('Resume');
  assert.equal((await queue()).paused, undefined);
  await act('Pause', { fill: { Scope: 'one group', Name: awkward, Duration: '1h30m' } });
  assert.equal((await queue()).pauses![0]!.group, awkward);
  await tab.see(/^in 1h \d+m/, tab.region('Pauses'));
  await act('Resume');
  assert.equal((await queue()).pauses, undefined);

  await act('Enqueue', {
    fill: { Type: 'greet', 'Content type': 'text/plain', Payload: `${awkward}\n`, Priority: '9', Delay: '1h' },
  });
  const { tasks } = await broker.call('TaskService/ListTasks', { filter: { queue: name, type: 'greet' } });
  const { spec, state } = await broker.task(tasks![0]!.taskId!);
  assert.deepEqual([atob(spec!.payload!), spec!.priority, state], [`${awkward}\n`, 9, 'TASK_STATE_SCHEDULED']);

  await broker.paste(`penstock queue update --backoff linear --jitter 0.5 --max-waiting 50 -- ${name}`);
  await tab.see('50 tasks', tab.region('Settings'));
  await broker.call('AdminService/CreateQueue', { queue: { name: 'exhausted' } });
  const before = (await queue()).settings!;
  await act('Edit', {
    fill: {
      'Max attempts': '7',
      'Max backoff': '2h',
      'Max waiting': '0',
      'Dead retention': '1 week',
      'Late threshold': '2 hours',
      'Dead-letter queue': 'exhausted',
      'Keep input': 'yes',
      'Dead key policy': 'block',
    },
  });
  const expected = {
    ...before,
    retryPolicy: { ...before.retryPolicy, maxAttempts: 7, maxBackoff: '7200s' },
    deadRetention: '604800s',
    lateThreshold: '7200s',
    deadLetterQueue: 'exhausted',
    keepInput: true,
    deadKeyPolicy: 'DEAD_KEY_POLICY_BLOCK',
  };
  delete expected.maxWaiting;
  assert.deepEqual((await queue()).settings, expected);

  await act('Purge', { says: '4 tasks will be deleted', typed: name });
  await broker.has(name, { available: 0, scheduled: 0 });
  await broker.enqueue({ queue: name, type: 'send' });
  await act('Drain', { says: '1 waiting task' });
  assert.equal((await queue()).draining, true);
  await act('Delete', { says: '1 task will be deleted', typed: name });
  await assert.rejects(queue(), /not_found/);
  await broker.call('AdminService/DeleteQueue', { name: 'exhausted' });
});

bothWays('the lease of a crashed pull worker is ended', async (broker, tab, act) => {
  const id = await broker.enqueue({ queue: 'q', type: 't' });
  const lease = () => broker.call('WorkerService/Lease', { queues: ['q'], duration: '1200s' });
  await lease();
  await tab.open(`tasks/${id}`);
  await tab.see('Lease ends');
  await act('End lease');
  await tab.see('Why this task is waiting');
  await lease();
  await broker.call('TaskService/CancelTask', { taskId: id });
  await tab.see('Cancellation was requested');
  await act('Cancel task', { says: 'The lease ends immediately' });
  await broker.reaches('cancelled', id);
});

bothWays(
  'a task is changed, run, cancelled, rerun, redriven and deleted; a key is released',
  async (broker, tab, act) => {
    const id = await broker.enqueue({ queue: 'a', type: 'fail', delay: '9000s', keepInput: true });
    await tab.open(`tasks/${id}`);
    await broker.paste('penstock queue create b');
    await act('Edit', { fill: { Priority: '0', Queue: 'b' }, says: '1 task' });
    const changed = await broker.task(id);
    assert.deepEqual([changed.priority, changed.spec!.queue], [0, 'b']);
    await act('Run now');
    await broker.reaches('available', id);
    await act('Cancel task', { fill: { Reason: awkward }, says: '1 task' });
    assert.equal((await broker.task(id)).cancelReason, awkward);
    await act('Rerun');
    await broker.has('b', { available: 1 });
    await act('Delete', { says: '1 task' });
    await assert.rejects(broker.task(id), /not_found/);

    await broker.paste('penstock queue create c --dead-key-policy block');
    await broker.worker('w', ['c'], { fail: failAsTold, fine: 'echo fine' });
    const dead = await broker.enqueue({ queue: 'c', type: 'fail', key: awkward, ...once });
    const behind = await broker.enqueue({ queue: 'c', type: 'fine', key: awkward });
    await broker.reaches('dead', dead);
    await tab.open('queues/c');
    await act('Release', { says: '1 task will be unblocked' });
    await broker.reaches('completed', behind);
    await tab.open(`tasks/${dead}`);
    await act('Redrive');
    await until('a second attempt', async () => (await broker.task(dead)).attempt === 2);
    await broker.reaches('dead', dead);
    await tab.open(`tasks/${dead}`);
    const payload = '{"id": 9007199254740993, "name": "Zoë"}\n';
    await act('Edit and retry', { fill: { Payload: payload, 'Content type': 'application/json' } });
    await until('the edited payload to run', async () => (await broker.task(dead)).attempts![2]?.error);
    assert.equal(Buffer.from((await broker.task(dead)).spec!.payload!, 'base64').toString(), payload);
  },
);

bothWays(
  'all tasks of a filter are retried, cancelled, rerun and deleted, and a job is stopped',
  async (broker, tab, act) => {
    const where = 'payload.plan == "it\'s"';
    await broker.enqueueMany(30, (at) => ({
      queue: 'q',
      type: 't',
      delay: '9000s',
      keepInput: true,
      payloadJson: { plan: at < 10 ? "it's" : 'free' },
    }));
    const jobs = async () =>
      (await broker.call('BulkService/ListBulkJobs', {})).jobs!.filter(({ spec }) => !spec!.dryRun);
    const ended = async () => {
      await until('the job', async () => (await jobs()).every(({ endTime }) => endTime));
      await tab.page.keyboard.press('r');
    };
    const matching = `tasks?${new URLSearchParams({ queue: 'q', where, 'created-after': '1h' })}`;
    await tab.open(`${matching}&state=scheduled`);

    await act('Retry all', {
      fill: { Limit: '4' },
      says: '4 of 10 tasks will be retried',
    });
    await ended();
    await broker.has('q', { available: 4, scheduled: 26 });
    await tab.open(matching);
    await act('Cancel all', { fill: { Reason: awkward }, says: '10 tasks will be', typed: 'q' });
    await ended();
    await broker.has('q', { cancelledTotal: 10, scheduled: 20 });
    await act('Rerun all', { says: '10 tasks will be', typed: 'q' });
    await ended();
    await broker.has('q', { available: 10 });
    await act('Delete all', { says: '20 tasks will be', typed: 'q' });
    await ended();
    await broker.has('q', { available: 0, scheduled: 20 });

    await tab.open('tasks?queue=q&state=scheduled');
    await act('Retry all', { fill: { Rate: '1/10m' }, says: '20 tasks will be' });
    await tab.open('bulk');
    await tab.rows(5);
    await tab.row('running').getByRole('progressbar').waitFor();
    await act('Stop', { says: 'so far' });
    await tab.row('stopped').waitFor();
  },
);

bothWays('a group of dead tasks is redriven or deleted, and the others stay', async (broker, tab, act) => {
  const fail = (error: string) => ({ queue: 'q', type: 'fail', payloadText: error, ...once });
  await broker.enqueueMany(4, (at) => fail(`can't reach "$HOST" for order ${1000 + at}`));
  await broker.enqueueMany(3, () => fail('timeout'));
  await broker.enqueueMany(2, () => fail('timeout of the database'));
  await broker.worker('w', ['q'], { fail: failAsTold });
  await broker.has('q', { dead: 9 });
  await broker.call('AdminService/PauseQueue', { name: 'q' });
  await broker.enqueueMany(2, () => ({ queue: 'q', type: 'fail', startWithin: '0.001s' }));
  await broker.has('q', { dead: 11 });
  await tab.open('dead?queue=q');
  await tab.rows(4);

  await act('Redrive', { row: 'for order …', says: '4 tasks will be retried' });
  await broker.has('q', { dead: 7, available: 4 });
  await act('Delete', { row: 'expired', says: '2 tasks will be deleted', typed: 'q' });
  await broker.has('q', { dead: 5 });
  // The error of the remaining group contains this group's whole message.
  await act('Delete', { row: /^timeout(?! of)/, says: '3 tasks will be deleted', typed: 'q' });
  await broker.has('q', { dead: 2 });
  await act('Delete all', { says: '2 tasks will be deleted', typed: 'q' });
  await broker.has('q', { dead: 0, available: 4 });
  await tab.see('No dead tasks');
});

bothWays('workers, schedules, throttles and backups are steered', async (broker, tab, act) => {
  const exited = event(await broker.worker('mailer', ['mail'], { send: 'true' }), 'exit');
  await tab.open('workers');
  await act('Drain', { says: 'is running 0 tasks' });
  await exited;

  await tab.open('schedules');
  await act('Create schedule', {
    fill: {
      Name: 's',
      Cron: '0 6 29 2 *',
      'Time zone': 'Asia/Tokyo',
      Queue: 'q',
      'Task type': 't',
      Note: awkward,
      'End time': '2090-01-01',
    },
    says: /Runs with this timing: \d+-02-2/,
  });
  const schedule = async () => (await broker.call('ScheduleService/GetSchedule', { name: 's' })).schedule!;
  const created = await schedule();
  assert.deepEqual(
    [created.times!.timeZone, created.note, atob(created.task!.payload!)],
    ['Asia/Tokyo', awkward, '{}'],
  );
  await broker.paste('penstock schedule update s --header a=b');
  await tab.open('schedules/s');
  await act('Edit', {
    fill: { 'Repeat by': 'interval', Every: '100 days', 'End time': '', Note: '', Payload: '[1]', Overlapping: 'skip' },
  });
  const { times, note, overlap, task } = await schedule();
  assert.deepEqual(
    [times!.interval, times!.endTime, note, overlap, atob(task!.payload!), task!.headers],
    ['8640000s', undefined, undefined, 'OVERLAP_SKIP', '[1]', { a: 'b' }],
  );
  assert.equal(await tab.region('Next runs').getByRole('listitem').count(), 5);
  await act('Run now', { says: '1 task' });
  await broker.has('q', { available: 1 });
  await act('Pause');
  assert.equal((await schedule()).paused, true);
  await act('Resume');
  assert.equal((await schedule()).paused, undefined);
  await act('Delete', { says: 'No tasks will be deleted' });
  await assert.rejects(schedule(), /not_found/);

  await tab.open('throttles');
  await act('Create throttle', {
    fill: { Name: 't', Queues: 'a, b', Concurrency: '2', Rate: '10/second', Burst: '3' },
  });
  const throttle = async () => (await broker.call('ThrottleService/GetThrottle', { name: 't' })).throttle!;
  assert.deepEqual([(await throttle()).queues, (await throttle()).maxRunning], [['a', 'b'], 2]);
  await tab.open('throttles/t');
  await act('Edit', { fill: { 'Concurrency limit': '', Rate: '5/10m' } });
  const { maxRunning, rate } = await throttle();
  assert.deepEqual([maxRunning, rate], [undefined, { tasks: 5, period: '600s', burst: 3 }]);
  await act('Delete', { says: 'No tasks will be deleted' });
  await assert.rejects(throttle(), /not_found/);

  const backups = async () => (await broker.call('AdminService/ListBackups', { folder: 'weekly' })).backups;
  await tab.open('backups?folder=weekly');
  await act('Back up now', { fill: { Label: awkward } });
  const { label, backupId } = (await backups())![0]!;
  assert.equal(label, awkward);
  await act('Verify');
  await act('Delete', { typed: String(backupId) });
  assert.equal(await backups(), undefined);
});

test('a link to a result is made by the button and by the line', async (t) => {
  const broker = await startBroker(t);
  await broker.worker('w', ['q'], { t: 'echo the report' });
  const id = await broker.enqueue({ queue: 'q', type: 't' });
  const tab = await openTab(t, broker.url);
  await tab.open(`tasks/${id}`);
  await tab.button('Share result').click();
  await tab.fill({ 'Expires after': '2 hours' });
  const printed = await broker.paste((await tab.dialog.locator('code').textContent())!);
  await tab.button('Share result', tab.dialog).click();
  await tab.see('Signed URL created');
  for (const link of [/http\S+/.exec(printed)![0], (await tab.dialog.locator('code').textContent())!]) {
    assert.ok(link.startsWith(broker.url), link);
    assert.equal(await (await fetch(link)).text(), 'the report\n');
  }
});

test('a wrong value or a refusal keeps the dialog open, and closing it changes nothing', async (t) => {
  const broker = await startBroker(t);
  await broker.enqueue({ queue: 'q', type: 't' });
  const tab = await openTab(t, broker.url);
  await tab.open('queues/q');
  const refused = async (verb: string, fill: Record<string, string>, text: string | RegExp) => {
    await tab.button(verb).click();
    await tab.fill(fill);
    await tab.dialog.locator('button.main').click();
    await tab.see(text, tab.dialog.getByRole('alert'));
    await tab.page.keyboard.press('Escape');
    await tab.dialog.waitFor({ state: 'detached' });
  };
  const { settings } = await broker.queue('q');
  await refused('Pause', { Duration: 'soon' }, 'Invalid duration "soon"');
  await refused('Pause', { Scope: 'one type', Name: ' ' }, 'Enter the name');
  await refused('Enqueue', { Type: 't', Payload: '{"a":' }, 'Invalid JSON');
  await refused('Edit', { 'Max attempts': '5000' }, /^Max attempts: /);
  await tab.button('Purge').click();
  await tab.see('1 task will be deleted');
  await tab.fill({ 'To confirm': 'other' });
  await tab.page.keyboard.press('Enter');
  await tab.button('Close', tab.dialog).click();
  const after = await broker.queue('q');
  assert.deepEqual([after.settings, after.pauses, after.stats!.available], [settings, undefined, '1']);
  assert.ok(!tab.calls.some(({ method }) => method === 'StartSelectedBulkJob'));
});
