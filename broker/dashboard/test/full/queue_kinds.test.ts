// Dead-letter queues and SQS queues.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bothWays } from '../support/both_ways';
import { Broker } from '../support/broker';
import { checkView, openTab, startBroker } from '../support/browser';

/** Returns three tasks from uploads and three from mail. Both queues are paused, so that redriven tasks stay there. */
async function deadLetter(broker: Broker): Promise<string[]> {
  const sources = ['uploads', 'mail'];
  await broker.paste('penstock queue create parked --late-threshold 1s');
  for (const name of sources)
    await broker.paste(`penstock queue create ${name} --max-attempts 1 --dead-letter-queue parked`);
  await broker.worker('w', sources, { t: 'echo timeout >&2; exit 1' });
  const ids = await broker.enqueueMany(6, (index) => ({ queue: sources[Math.floor(index / 3)], type: 't' }));
  await broker.has('parked', { available: 6 });
  for (const name of sources) await broker.call('AdminService/PauseQueue', { name });
  return ids;
}

bothWays('dead-lettered tasks are redriven by ID, by source and by queue', async (broker, tab, act) => {
  const [single, selected] = await deadLetter(broker);
  const own = await broker.enqueue({ queue: 'parked', type: 'own' });
  await tab.open(`tasks/${single}`);
  await act('Redrive', { says: 'returns to uploads' });
  await broker.has('uploads', { available: 1 });
  await tab.open('tasks?queue=parked');
  await tab.row(selected!).getByRole('checkbox').check();
  await act('Redrive selected', { says: '1 task will be redriven' });
  await tab.open('queues/parked');
  await act('Redrive', { row: /^uploads/, says: '1 task will be redriven' });
  await broker.has('uploads', { available: 3 });
  await tab.open('dead');
  await act('Redrive', { row: 'parked', says: '3 tasks will be redriven' });
  await broker.has('mail', { available: 3 });
  assert.equal((await broker.task(own)).spec!.queue, 'parked');
});

test('a dead-letter queue names its sources, and offers only permitted redrives', async (t) => {
  const broker = new Broker({
    rules: [
      '{who: [ann], queues: ["*"], rights: [operate, read-payloads]}',
      '{who: [ann], queues: [uploads], rights: [enqueue]}',
    ],
  });
  t.after(() => broker.close());
  const token = broker.token('ann');
  const [id] = await deadLetter(await broker.start());
  const tab = await openTab(t, broker.url);
  await tab.open('');
  await tab.signIn(token);
  await tab.see('6 dead-lettered tasks', tab.region('Health'));
  await checkView(tab, 'dead-letter-overview');
  await tab.open('dead');
  await checkView(tab, 'dead-letter-list');
  await tab.open('queues/parked');
  await tab.button('Redrive', tab.row(/^uploads/)).waitFor();
  assert.equal(await tab.page.getByRole('button', { name: 'Redrive' }).count(), 1);
  await checkView(tab, 'dead-letter-queue');
  await tab.link('3', tab.row(/^uploads/)).click();
  await tab.see('3 tasks, newest first');
  await tab.button('Redrive all').waitFor();
  await tab.link(id!).click();
  await tab.link('uploads', tab.region('Details')).waitFor();
  await checkView(tab, 'dead-letter-task');
});

test('an SQS queue shows its URL and only the settings that apply', async (t) => {
  const broker = await startBroker(t, { options: ['--sqs.address', '127.0.0.1:0'] });
  const Attributes = { VisibilityTimeout: '45', MessageRetentionPeriod: '172800' };
  const { QueueUrl = '' } = await broker.sqs('CreateQueue', { QueueName: 'jobs', Attributes });
  await broker.sqs('SendMessage', { QueueUrl, MessageBody: 'hello' });
  const tab = await openTab(t, broker.url);
  await tab.open('queues/jobs');
  for (const text of [QueueUrl, 'Visibility timeout45s', 'Message retention2d'])
    await tab.see(text, tab.region('SQS settings'));
  await tab.see('No worker or SQS consumer', tab.region('Issues'));
  await checkView(tab, 'sqs-queue');
  await broker.sqs('SendMessage', { QueueUrl, MessageBody: 'second' });
  await broker.sqs('ReceiveMessage', { QueueUrl });
  await tab.link('1 running').waitFor();
  await tab.button('Edit').click();
  await tab.see('Max stored bytes', tab.dialog);
  assert.doesNotMatch(await tab.page.locator('body').innerText(), /backoff|run timeout/i);
  await checkView(tab, 'sqs-edit');
  await tab.button('Close', tab.dialog).click();
  await tab.open('tasks');
  await tab.page.locator('a.id').first().click();
  assert.doesNotMatch(await tab.region('Details').innerText(), /Run timeout|Attempts\s+\d of/);

  await broker.worker('w', ['jobs'], { t: 'true' });
  await tab.open('queues/jobs');
  await tab.see('Run timeout', tab.region('Settings'));
});
