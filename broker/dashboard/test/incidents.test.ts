// Ten incidents and ten harmless situations, judged by the CLI, the metric and the dashboard.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { globSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Finding, TaskSpec } from '../src/gen/api';
import { until, type Broker } from './support/broker';
import { checkView, openTab, startBroker } from './support/browser';
import { buildProgram } from './support/durable_worker';
import { shopWorkers } from './support/shop_workers';
import { checkVerdict } from './support/verdict';

const metrics = ['--http.address', '127.0.0.1:0'];
const retryLater = { retryPolicy: { initialBackoff: '3600s', jitter: 0 } };
const task = (queue: string, type: string, more: TaskSpec = {}): TaskSpec => ({
  queue,
  type,
  payloadJson: {},
  ...more,
});

const workerNames = async (broker: Broker) =>
  (await broker.call('AdminService/ListWorkers', {})).workers?.map(({ name }) => name) ?? [];

async function stageHarmless(broker: Broker): Promise<void> {
  const enqueue = (count: number, spec: TaskSpec) => broker.enqueueMany(count, () => spec);
  await broker.reaches(
    'dead',
    ...(await enqueue(1, task('old-dead', 'fail-first', { retryPolicy: { maxAttempts: 1 } }))),
  );
  await broker.advance(2 * 3600);

  await broker.reaches('retryable', ...(await enqueue(1, task('failed-once', 'fail-first', retryLater))));
  const [recovered = ''] = await enqueue(1, task('recovered', 'fail-first'));
  await broker.reaches('retryable', recovered);
  await broker.call('TaskService/RetryTask', { taskId: recovered });
  await broker.reaches('completed', recovered);

  await broker.enqueueMany(120, (at) => task('flaky', 'fail-rarely', { payloadJson: at, ...retryLater }));
  await broker.has('flaky', { completedTotal: 108, running: 0, available: 0 });
  await broker.reaches('retryable', ...(await enqueue(20, task('snoozed', 'snooze'))));

  await broker.paste('penstock queue create idle');
  await enqueue(3, task('future', 'unhandled', { delay: '86400s' }));
  for (const taskId of await enqueue(12, task('cancelled', 'succeed', { delay: '60s' })))
    await broker.call('TaskService/CancelTask', { taskId });

  await broker.paste('penstock throttle create slow --queue throttled --rate 1/h');
  await enqueue(20, task('throttled', 'succeed'));
  await broker.has('throttled', { completedTotal: 1 });

  await until('the retired worker', async () => (await workerNames(broker)).includes('retired'));
  await broker.paste('penstock worker drain retired');
  await until('the retired worker to exit', async () => !(await workerNames(broker)).includes('retired'));
  await broker.advance(30);
}

/** The suggested commands that only read must work as they are printed. */
async function runSuggestions(broker: Broker, findings: Finding[]): Promise<void> {
  for (const { command = '' } of findings) if (/^penstock \w+ (get|list)\b/.test(command)) await broker.paste(command);
}

test('a bad deploy is reported until it is rolled back, and harmless situations are not', async (t) => {
  const broker = await startBroker(t, { options: ['--dev', '--still-clock', '--log.level', 'info', ...metrics] });
  const [tab, program] = await Promise.all([openTab(t, broker.url), buildProgram(broker, shopWorkers)]);
  broker.node(program, 'steady');
  await stageHarmless(broker);
  await checkVerdict(broker, tab, {});

  let shop = broker.node(program, 'good');
  const deploy = async (deployment: string) => {
    await Promise.all([once(shop, 'exit'), shop.kill()]);
    shop = broker.node(program, deployment);
    await until('the new workers', async () => (await workerNames(broker)).includes('shop'));
  };
  const [order, refund] = [
    await broker.enqueue(task('orders', 'checkout')),
    await broker.enqueue(task('refunds', 'checkout')),
  ];
  await broker.reaches('blocked', order, refund);
  await until('the declared schedule', async () => (await broker.call('ScheduleService/ListSchedules', {})).schedules);

  await deploy('bad');
  await broker.paste(`penstock workflow signal ${order} paid`);
  const mails = await broker.enqueueMany(12, () => task('mail', 'mail.send', retryLater));
  await broker.reaches('retryable', ...mails);
  await broker.enqueue(task('images', 'image.resize'));
  await broker.enqueue(task('reports', 'report.make', { runTimeout: '0.1s', ...retryLater }));
  await broker.paste('penstock queue create texts --max-waiting 1');
  const text = await broker.enqueue(task('texts', 'text.send', { delay: '86400s' }));
  await broker.paste(`penstock schedule create close-ledger nightly ledger.close '{}' --every 10s`);
  await broker.advance(10);

  const findings = await checkVerdict(broker, tab, {
    'problem failing queue mail': /100%.*template is undefined/,
    'problem no-worker queue images': /no connected worker handles image.resize/,
    'problem stuck-handler worker shop': /timeout/,
    'problem schedule-failing schedule close-ledger': /the ledger is locked/,
    'problem stopped-workflows queue orders': /1 workflow stopped/,
    'problem release-without-worker queue refunds': /release good/,
    'problem queue-full queue texts': /max_waiting of 1/,
    'notice schedule-suspended schedule clean-carts': /no longer declare/,
    'notice dead-tasks queue nightly': /1 dead task/,
  });
  await runSuggestions(broker, findings);
  await checkView(tab, 'overview-incidents');
  await tab.link('Queue mail', tab.region('Health')).click();
  await tab.see('template is undefined', tab.region('Issues'));
  await tab.open('workers');
  await tab.see('stuck-handler', tab.row('shop'));

  broker.gate('report-released').open();
  await deploy('good');
  await broker.paste('penstock bulk retry --queue mail --state retryable');
  await broker.paste('penstock dead redrive --queue nightly --all');
  await broker.call('TaskService/CancelTask', { taskId: text });
  await broker.advance(10);
  await checkVerdict(broker, tab, {});
});

test('a full disk and a corrupt backup are reported until they are fixed', async (t) => {
  const broker = await startBroker(t, { options: ['--backup.dir', 'backups', ...metrics] });
  await broker.enqueue(task('mail', 'mail.send', { delay: '86400s' }));
  await broker.paste('penstock backup create');
  const files = globSync(join(broker.folder, 'backups/default/**/MANIFEST-*'));
  assert.notDeepEqual(files, []);
  for (const file of files) truncateSync(file, statSync(file).size - 1);
  await assert.rejects(broker.paste('penstock backup verify 1'), /corrupt/);

  await broker.kill();
  await broker.start('--disk.watermark', '1000TiB');
  const findings = await checkVerdict(broker, await openTab(t, broker.url), {
    'problem disk-full broker': /enqueues are rejected/,
    'problem backup-corrupt backup default': /backup 1/,
  });
  await runSuggestions(broker, findings);

  await broker.kill();
  await broker.start();
  await broker.paste('penstock backup delete 1');
  await checkVerdict(broker, await openTab(t, broker.url), {});
});
