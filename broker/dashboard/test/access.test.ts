// Signing in, what is hidden from whom, and the audit.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Broker, until } from './support/broker';
import { openTab, startBroker, type Tab } from './support/browser';
import { once } from './support/scenes';

async function guarded(t: TestContext, ...rules: string[]) {
  const broker = new Broker({ rules });
  t.after(() => broker.close());
  const token = broker.token('ann');
  await broker.start();
  return { broker, token, tab: await openTab(t, broker.url) };
}

const actionsOf = (tab: Tab) => tab.page.locator('main button[title]').allTextContents();

test('a token signs in, is kept nowhere that a script can read, and signs out', async (t) => {
  const { token, tab } = await guarded(t, '{who: [ann], queues: ["*"], rights: [read]}');
  await tab.open('workers');
  for (const wrong of ['wrong', 'not a tökén']) {
    await tab.fill({ Token: wrong }, tab.page.getByRole('main'));
    await tab.button('Sign in').click();
    await tab.see(wrong === 'wrong' ? /token/ : 'Invalid token', tab.page.getByRole('alert'));
  }
  await tab.isUsable();
  await tab.signIn(token);
  await tab.see('No worker is connected');
  const readable = await tab.page.evaluate(() =>
    JSON.stringify([document.cookie, localStorage, sessionStorage, location.href]),
  );
  assert.ok(!readable.includes(token));
  const cookies = await tab.page.context().cookies();
  assert.deepEqual(
    cookies.map(({ httpOnly, sameSite }) => [httpOnly, sameSite]),
    [[true, 'Strict']],
  );

  await Promise.all([tab.page.waitForEvent('load'), tab.page.getByRole('button', { name: 'Sign out' }).click()]);
  await tab.signIn(token);
  // A session that ends by itself leads to the form, too.
  await tab.page.context().clearCookies();
  await tab.see('Sign in to Penstock');
});

test('the queues page shows quotas', async (t) => {
  const { broker, token, tab } = await guarded(t, '{who: [ann], queues: ["mail*"], rights: [read]}');
  writeFileSync(broker.accessFile, 'quotas: [{name: mail, queues: ["mail*"], stored_bytes: 1MiB}]\n', { flag: 'a' });
  await until('the quota applies', async () => (await broker.call('AccessService/ListQuotas', {})).quotas);
  await tab.open('queues');
  await tab.signIn(token);
  await tab.see('0 B of 1 MiB');
  await tab.isUsable();
});

test('the audit log shows sign-ins, permissions and tokens', async (t) => {
  const { broker, token, tab } = await guarded(t, '{who: [ann], queues: ["*"], rights: [all]}');
  const file = join(broker.folder, 'access.yaml');
  writeFileSync(file, readFileSync(file, 'utf8').replace('[ann]', '[ann, deploy]'));
  broker.token('deploy');
  for (const text of ['GrantPermissions', 'AddToken']) {
    await until(text, async () => (await broker.call('AccessService/ListAuditEntries', { filter: { text } })).entries);
  }
  await tab.open('audit');
  await tab.signIn(token);
  await tab.see('ann', tab.row('SignIn'));
  for (const event of ['GrantPermissions', 'AddToken']) await tab.see('deploy', tab.row(event));
});

test('what one may not do or read is hidden', async (t) => {
  const { broker, token, tab } = await guarded(
    t,
    '{who: [ann], queues: ["mail-*"], rights: [operate, read-payloads]}',
    '{who: [ann, anonymous], queues: [news], rights: [read]}',
  );
  const [mail, news] = await broker.enqueueMany(3, (at) => ({
    queue: ['mail-eu', 'news', 'salaries'][at],
    type: 't',
    payloadText: 'private words',
  }));
  await tab.open('queues');
  await tab.row('news').waitFor();
  await tab.rows(1);
  assert.equal(await tab.link('Audit log').count(), 0);
  await tab.link('Sign in').click();
  await tab.signIn(token);
  await tab.row('mail-eu').waitFor();
  await tab.rows(2);
  assert.deepEqual([await tab.link('Audit log').count(), await tab.link('Backups').count()], [1, 0]);

  const offers = async (address: string, text: string, actions: string[]) => {
    await tab.open(address);
    await tab.see(text);
    assert.deepEqual(await actionsOf(tab), actions, address);
  };
  await offers('queues/mail-eu', 'Max attempts', ['Pause', 'Drain']);
  await offers('queues/news', 'Max attempts', []);
  await offers('queues/salaries', 'Queue not found', []);
  await offers('tasks?queue=mail-eu', mail!, ['Retry all', 'Cancel all']);
  await offers(`tasks/${mail}`, 'private words', ['Edit', 'Cancel task', 'Delete']);
  await offers(`tasks/${news}`, 'requires the read-payloads permission', []);
  await offers('backups', 'Not allowed', []);
  for (const page of ['dead', 'types', 'tasks'])
    await offers(`${page}?queue=salaries`, 'You need the read permission for queue salaries', []);

  await tab.open(`tasks/${mail}`);
  await tab.button('Edit').click();
  await tab.see('Editing the payload requires the enqueue permission', tab.dialog);
  assert.equal(await tab.dialog.getByLabel(/^(Payload|Queue)/).count(), 0);

  await broker.worker('shared', ['mail-eu', 'salaries'], { other: 'true' });
  await offers('workers', 'shared', []);
});

test('a queue administrator manages throttles, and edits a schedule without seeing or losing its payload', async (t) => {
  const { broker, token, tab } = await guarded(
    t,
    '{who: [ann], queues: [mail], rights: [administer]}',
    '{who: [ann], queues: [news], rights: [read]}',
  );
  await broker.paste('penstock schedule create s mail t secret --every 9d; penstock throttle create global --rate 9/s');
  await broker.enqueueMany(2, (at) => ({ queue: ['mail', 'news'][at], type: 'send', payloadText: 'secret' }));
  await tab.open('schedules/s');
  await tab.signIn(token);
  await tab.see('requires the read-payloads permission', tab.region('Payload'));
  await tab.button('Edit').click();
  await tab.fill({ Every: '1 week' });
  await tab.confirm();
  const { schedule } = await broker.call('ScheduleService/GetSchedule', { name: 's' });
  assert.deepEqual([schedule!.times!.interval, atob(schedule!.task!.payload!)], ['604800s', 'secret']);

  await tab.open('throttles');
  assert.deepEqual(await actionsOf(tab), ['Create throttle']);
  await tab.button('Create throttle').click();
  await tab.fill({ Name: 'mine', Queues: 'mail', Rate: '5/s' });
  await tab.confirm();
  await tab.button('Delete').waitFor();

  await tab.open('tasks?search=secret');
  await tab.see('No matching tasks');
  await tab.open('tasks?search=send');
  await tab.see('Payload hidden');
  await tab.page.getByLabel('Select all').check();
  await tab.button('Delete selected').click();
  await tab.see('1 task will be deleted');
  await tab.see('1 other selected task cannot be deleted');
});

test('a misspelled queue in the task editor creates no queue', async (t) => {
  const broker = await startBroker(t);
  const id = (await broker.paste('penstock enqueue mail t --start-within 1ms')).trim();
  await broker.has('mail', { dead: 1 });
  const tab = await openTab(t, broker.url);
  await tab.open(`tasks/${id}`);
  await tab.button('Edit and retry').click();
  await tab.fill({ Queue: 'mial' });
  await tab.button('Save and retry', tab.dialog).click();
  await tab.see(/ueue mial does not exist/, tab.dialog);
  assert.equal((await broker.paste('penstock queue list -o name')).trim(), 'mail');
  await broker.has('mail', { dead: 1 });
});

test('a read-only port says so and offers no change', async (t) => {
  const broker = await startBroker(t, { options: ['--web.read-only'] });
  const id = (await broker.paste('penstock enqueue q t')).trim();
  await broker.paste(
    'penstock enqueue q t --start-within 1ms; penstock schedule create s q t --every 9d; penstock throttle create slow --max-running 1',
  );
  await broker.worker('mailer', ['other'], { t: 'true' });
  const tab = await openTab(t, broker.url);
  const pages = {
    'queues/q': 'Max attempts',
    'tasks?queue=q': id,
    [`tasks/${id}`]: 'Details',
    dead: /^Expired before it started$/,
    workers: 'mailer',
    'schedules/s': 'Next runs',
    throttles: 'slow',
  };
  for (const [address, text] of Object.entries(pages)) {
    await tab.open(address);
    await tab.see(text);
    await tab.see('Read-only');
    assert.deepEqual(await actionsOf(tab), [], address);
  }
});

test('a first afternoon: find why mail is late, mend it, redrive what died, see in the audit who did', async (t) => {
  const { broker, token, tab } = await guarded(t, '{who: [ann], queues: [mail], rights: [operate, read-payloads]}');
  const script = `[ -e '${broker.folder}/server-is-back' ] && exit; echo "connection refused for $(cat)" >&2; exit 1`;
  await broker.worker('mailer', ['mail'], { 'mail.send': script });
  const mail = (at: number) => ({ queue: 'mail', type: 'mail.send', payloadText: `user${at}@example.org`, ...once });
  await broker.enqueueMany(7, mail);
  await broker.has('mail', { dead: 7 });
  // The night shift paused the type while the mail server was down, and forgot it.
  await broker.paste('penstock queue pause mail --type mail.send');
  await broker.enqueueMany(20, mail);
  broker.gate('server-is-back').open();

  await tab.open('');
  await tab.signIn(token);
  await tab.see(/mail\.send.*paused/, tab.region('Health'));
  await tab.link('Queue mail', tab.region('Health')).first().click();
  await tab.see('paused', tab.region('Why tasks are waiting'));
  await tab.button('Resume', tab.region('Pauses')).click();
  await tab.see('20 waiting tasks', tab.dialog);
  await tab.confirm();

  await tab.link(/^7 dead/).click();
  await tab.button('Redrive', tab.row('connection refused for …')).click();
  await tab.see('7 tasks will be retried', tab.dialog);
  await tab.confirm();
  await tab.link(/^Bulk jobs/).click();
  await tab.row('done').getByText('7 changed').waitFor();
  await tab.link('Overview').click();
  await tab.see(/^All systems healthy$/);
  await broker.has('mail', { completedTotal: 27 });

  await tab.link('Audit log').click();
  await tab.row('PauseQueue').getByText('root').waitFor();
  await tab.fill({ Principal: 'ann' }, tab.page.getByRole('search'));
  await tab.button('Search').click();
  await tab.row('PauseQueue').waitFor({ state: 'detached' });
  await tab.row('ResumeQueue').getByText('ann').waitFor();

  await tab.row('StartSelectedBulkJob').filter({ hasText: 'mail' }).first().waitFor();
});
