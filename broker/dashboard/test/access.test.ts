// Signing in, what is hidden from whom, and the audit.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Broker } from './support/broker';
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
    await tab.see(wrong === 'wrong' ? /token/ : 'That is no token', tab.page.getByRole('alert'));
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
  assert.equal(await tab.link('Audit').count(), 0);
  await tab.link('Sign in').click();
  await tab.signIn(token);
  await tab.row('mail-eu').waitFor();
  await tab.rows(2);
  assert.deepEqual([await tab.link('Audit').count(), await tab.link('Backups').count()], [1, 0]);

  const offers = async (address: string, text: string, actions: string[]) => {
    await tab.open(address);
    await tab.see(text);
    assert.deepEqual(await actionsOf(tab), actions, address);
  };
  await offers('queues/mail-eu', 'Max attempts', ['Pause', 'Drain']);
  await offers('queues/news', 'Max attempts', []);
  await offers('queues/salaries', 'No such queue', []);
  await offers('tasks?queue=mail-eu', mail!, ['Retry all', 'Cancel all']);
  await offers(`tasks/${mail}`, 'private words', ['Change', 'Cancel task', 'Delete']);
  await offers(`tasks/${news}`, 'need the right read-payloads', []);
  await offers('backups', 'Not allowed', []);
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
    dead: /^expired$/,
    workers: 'mailer',
    'schedules/s': 'Next ticks',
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
  await tab.see('Its type mail.send is paused', tab.region('Health'));
  await tab.link('mail', tab.region('Health')).click();
  await tab.see('paused', tab.region('Why tasks wait'));
  await tab.button('Resume').click();
  await tab.see('20 waiting tasks', tab.dialog);
  await tab.confirm();

  await tab.link('See why').click();
  await tab.button('Redrive', tab.row('connection refused for …')).click();
  await tab.see('This concerns 7 dead tasks', tab.dialog);
  await tab.confirm();
  await tab.link('See its progress').click();
  await tab.row('done').getByText('7 changed').waitFor();
  await tab.link('Overview').click();
  await tab.see(/^All is well$/);
  await broker.has('mail', { completedTotal: 27 });

  await tab.link('Audit').click();
  await tab.row('PauseQueue').getByText('root').waitFor();
  await tab.fill({ Who: 'ann' }, tab.page.getByRole('search'));
  await tab.button('Find').click();
  await tab.row('PauseQueue').waitFor({ state: 'detached' });
  await tab.row('ResumeQueue').getByText('ann').waitFor();
  await tab.row('StartBulkJob').filter({ hasText: 'connection refused for' }).first().waitFor();
});
