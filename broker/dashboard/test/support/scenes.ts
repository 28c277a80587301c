// A shop's broker, first busy and then in trouble, for tests and screenshots.
import { until, type Broker } from './broker';

/** Fails as its payload says: the last line of standard error is the error's message. */
export const failAsTold = 'cat >&2; echo >&2; exit 1';
export const once = { retryPolicy: { maxAttempts: 1 } };

const json = (payloadJson: unknown) => ({ payloadJson, contentType: 'application/json' });

export async function makeBusy(broker: Broker) {
  const never = broker.gate('never').wait;
  const report = [
    'echo "reading 4,812 orders" >&2',
    `echo '{"page": 31}' > "$PENSTOCK_CHECKPOINT_FILE"`,
    'echo "page 31 of 50 written" >&2',
    'echo "penstock-progress: 62 page 31 of 50" >&2',
    never,
  ];
  await broker.worker(
    'mailer@app1',
    ['mail'],
    { 'mail.send': `echo '{"accepted": true}'`, 'mail.digest': failAsTold },
    8,
  );
  await broker.worker('reporter@app2', ['reports'], { 'report.make': report.join('; ') });
  await broker.worker('billing@app2', ['orders', 'webhooks'], { 'order.charge': failAsTold, 'hook.call': failAsTold });

  await broker.call('ThrottleService/CreateThrottle', {
    throttle: { name: 'report-servers', queues: ['reports'], per: 'THROTTLE_PER_GROUP', maxRunning: 1 },
  });
  await broker.call('ThrottleService/CreateThrottle', {
    throttle: { name: 'mail-provider', types: ['mail.send'], rate: { tasks: 100, period: '1s' }, note: 'Our contract' },
  });
  for (const [name, cron] of Object.entries({ 'yearly-report': '30 2 1 7 *', 'tax-report': '0 6 15 */3 *' })) {
    const task = { queue: 'reports', type: 'report.make', ...json({ title: name }) };
    await broker.call('ScheduleService/CreateSchedule', {
      schedule: { name, times: { cron, timeZone: 'Europe/Berlin' }, task },
    });
  }
  const clean = { name: 'clean-carts', times: { interval: '900s' }, task: { queue: 'orders', type: 'cart.clean' } };
  await broker.call('ScheduleService/CreateSchedule', { schedule: { ...clean, paused: true } });

  const mail = (at: number) => ({ queue: 'mail', type: 'mail.send', ...json({ to: `user${at}@example.org` }) });
  const [completed = ''] = await broker.enqueueMany(6, (at) => ({ ...mail(at), keepInput: true }));
  await broker.enqueueMany(12, (at) => ({ ...mail(at), delay: `${3600 * (at + 1)}s` }));
  const reports = (group: string) => ({
    queue: 'reports',
    type: 'report.make',
    group,
    ...json({ customer: group, year: 2026 }),
  });
  const running = await broker.enqueue({ ...reports('acme'), tags: ['yearly'], headers: { tenant: 'acme' } });
  await until('progress and a checkpoint', async () => {
    const { progress, checkpoint } = await broker.task(running);
    return progress && checkpoint;
  });
  const [waiting = ''] = await broker.enqueueMany(3, () => reports('acme'));
  await broker.has('mail', { completedTotal: 6 });
  await broker.paste('penstock backup create --label nightly');
  return { completed, running, waiting };
}

export async function makeTrouble(broker: Broker) {
  await broker.enqueueMany(1240, (at) => ({ queue: 'images', type: 'image.resize', ...json({ image: at }) }));
  const digest = (error: string) => ({ queue: 'mail', type: 'mail.digest', payloadText: error, ...once });
  await broker.enqueueMany(14, (at) => digest(`550 no such user user${at}@example.org`));
  await broker.enqueueMany(5, (at) => digest(`connection to 10.0.0.${at + 4}:587 timed out after 30s`));

  await broker.call('AdminService/CreateQueue', {
    queue: { name: 'orders', settings: { deadKeyPolicy: 'DEAD_KEY_POLICY_BLOCK' } },
  });
  const [dead = ''] = await broker.enqueueMany(4, () => ({
    ...{ queue: 'orders', type: 'order.charge', key: 'customer-42' },
    payloadText: 'POST /charges\nHTTP 502 from the payment gateway',
    retryPolicy: { maxAttempts: 3, initialBackoff: '0.1s', jitter: 0 },
  }));
  const retryable = await broker.enqueue({
    ...{ queue: 'webhooks', type: 'hook.call', payloadText: 'HTTP 429 too many requests' },
    retryPolicy: { initialBackoff: '3600s', jitter: 0 },
  });
  await broker.reaches('dead', dead);
  await broker.reaches('retryable', retryable);
  await broker.has('mail', { dead: 19 });
  await broker.call('AdminService/PauseQueue', { name: 'webhooks' });
  await broker.call('AdminService/PauseQueue', { name: 'mail', group: 'initech', duration: '7200s' });
  const spec = { action: 'BULK_ACTION_CANCEL', filter: { queue: 'images' }, rate: 0.2, reason: 'replaced' } as const;
  await broker.call('BulkService/StartBulkJob', { spec });
  return { dead, retryable };
}

export const lists = ['', 'queues', 'tasks', 'dead', 'workers', 'schedules', 'throttles', 'bulk', 'backups', 'audit'];
