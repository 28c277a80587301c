// The workers of incidents.test.ts. The program's argument selects the deployment: steady, good or bad.
export const shopWorkers = `
  import { existsSync } from 'node:fs';
  import { setTimeout } from 'node:timers/promises';
  import { RejectError, Snooze, Worker } from './src/index';

  const deployment = process.argv[2];
  const workers = [];
  const create = (name, queues, options) => {
    workers.push(new Worker({ name, queues, logger: { debug() {}, info() {}, warn() {}, error() {} }, ...options }));
    return workers.at(-1);
  };
  const checkout = (step) => async (_, task) => {
    await task.step.run(step, () => 'receipt');
    await task.step.waitForSignal('paid');
  };

  if (deployment === 'steady') {
    const queues = ['failed-once', 'snoozed', 'old-dead', 'recovered', 'throttled', 'cancelled', 'flaky'];
    const worker = create('steady', queues);
    worker.handle('succeed', () => {});
    worker.handle('snooze', () => {
      throw new Snooze('1h');
    });
    worker.handle('fail-first', (_, task) => {
      if (task.attempt === 1) throw new Error('connection reset');
    });
    worker.handle('fail-rarely', (number) => {
      if (number % 10 === 0) throw new Error('connection reset');
    });
    create('retired', ['idle']).handle('succeed', () => {});
  } else {
    const bad = deployment === 'bad';
    const worker = create('shop', ['mail', 'reports', 'nightly', 'orders', 'carts', ...(bad ? [] : ['images'])]);
    worker.handle('mail.send', () => {
      if (bad) throw new TypeError('template is undefined');
    });
    worker.handle('report.make', async () => {
      while (!existsSync('report-released')) await setTimeout(25);
    });
    worker.handle('ledger.close', () => {
      if (bad) throw new RejectError('the ledger is locked');
    });
    worker.handle('image.resize', () => {});
    worker.handle('checkout', checkout(bad ? 'charge-card' : 'charge'));
    worker.handle('cart.clean', () => {}, bad ? {} : { periodic: { name: 'clean-carts', queue: 'carts', interval: '1d' } });
    create('refunds', ['refunds'], { release: deployment }).handle('checkout', checkout('refund'));
  }

  for (const worker of workers) worker.start();
  process.on('SIGTERM', () => Promise.all(workers.map((worker) => worker.stop())).then(() => process.exit()));`;
