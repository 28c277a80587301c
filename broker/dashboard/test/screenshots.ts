// Makes the pictures of docs/images/: node scripts/run.mjs test/screenshots.ts
// MINUTES (13): how long the broker works first, so that its charts have a past.
// ALL=FOLDER: in their place every page wide and narrow, light and dark, empty, busy and in trouble, to look at.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { Broker } from './support/broker';
import { launch, settled } from './support/chromium';
import { lists, makeBusy, makeTrouble } from './support/scenes';

const all = process.env.ALL;
const folder = all ?? '../../docs/images';
const seconds = 60 * Number(process.env.MINUTES ?? 13);
mkdirSync(folder, { recursive: true });

const broker = new Broker({
  options: ['--backup.dir', 'backups', '--web.environment', 'production', '--web.environment-color', 'purple'],
  rules: ['{who: [ann], queues: ["*"], rights: [all]}'],
});
const token = broker.token('ann');
await broker.start();
const browser = await launch();
const page = await browser.newPage({ viewport: { width: 1200, height: 820 } });

async function show(address: string, width = 1200, colorScheme: 'light' | 'dark' = 'light'): Promise<void> {
  await page.setViewportSize({ width, height: 820 });
  await page.emulateMedia({ colorScheme });
  await page.goto(`${broker.url}#/${address}`);
  await page.reload();
  await settled(page);
}

async function save(page: Page, name: string): Promise<void> {
  // The names of this machine and its folders are nobody's business.
  await page.evaluate((folder) => {
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    for (let text = texts.nextNode(); text; text = texts.nextNode()) {
      text.nodeValue = text.nodeValue!.replace(folder, '/var/lib/penstock').replace(/ · \S+ · pid/, ' · pid');
    }
  }, broker.folder);
  if (all) return void (await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true }));
  const session = await page.context().newCDPSession(page);
  const { data } = await session.send('Page.captureScreenshot', { format: 'webp', quality: 80 });
  writeFileSync(join(folder, `${name}.webp`), Buffer.from(data, 'base64'));
}

async function saveAll(scene: string, addresses: Record<string, string>): Promise<void> {
  for (const [name, address] of Object.entries(addresses)) {
    for (const [width, colours] of scene === 'trouble'
      ? ([
          [1200, 'light'],
          [360, 'dark'],
        ] as const)
      : ([
          [1200, 'dark'],
          [360, 'light'],
        ] as const)) {
      await show(address, width, colours);
      await save(page, `${scene}-${width}-${name}`);
    }
  }
}

const mailTo = (user: string) => ({
  queue: 'mail',
  type: 'mail.send',
  payloadJson: { to: `${user}@example.org`, template: 'welcome' },
  keepInput: true,
});

async function work(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    const tasks = Math.round(4 + 2 * Math.sin(second / 50) + Math.random());
    await broker.enqueueMany(tasks, (at) => mailTo(`user${second + at}`));
    await setTimeout(1000);
  }
}

const listPages = Object.fromEntries([...lists, 'types'].map((list) => [list || 'overview', list]));
await show('');
if (all) await save(page, 'sign-in');
await page.getByLabel('Token').fill(token);
await page.keyboard.press('Enter');
await page.getByRole('navigation').waitFor();
if (all) await saveAll('empty', listPages);

const busy = await makeBusy(broker);
const busyPages = {
  task: `tasks/${busy.running}`,
  'task-waiting': `tasks/${busy.waiting}`,
  schedule: 'schedules/tax-report',
  throttle: 'throttles/report-servers',
};
if (all)
  await saveAll('busy', {
    overview: '',
    queue: 'queues/mail',
    'task-completed': `tasks/${busy.completed}`,
    ...busyPages,
  });
await page.goto('about:blank');
await work(0.7 * seconds);

const trouble = await makeTrouble(broker);
await work(0.3 * seconds);
// The newest tasks are in a variety of states.
await broker.worker('mailer@app2', ['mail'], { 'mail.invoice': 'echo "550 mailbox unavailable" >&2; exit 1' });
for (const [state, task] of [
  ['scheduled', { ...mailTo('trial'), delay: '7200s' }],
  ['available', { queue: 'images', type: 'image.resize', payloadJson: { image: 1240, width: 640 } }],
  ['dead', { ...mailTo('billing'), type: 'mail.invoice', retryPolicy: { maxAttempts: 2 } }],
  ['completed', mailTo('sales')],
  ['running', { queue: 'reports', type: 'report.make', payloadJson: { customer: 'globex', year: 2026 } }],
] as const)
  await broker.reaches(state, await broker.enqueue(task));
const troublePages = {
  ...listPages,

  queue: 'queues/orders',
  'task-dead': `tasks/${trouble.dead}`,
};
if (all) {
  await saveAll('trouble', troublePages);
  const dialogs = {
    Delete: 'dead',
    'Create schedule': 'schedules',
    'Create throttle': 'throttles',
    'Edit and retry': troublePages['task-dead'],
  };
  for (const [name, address] of Object.entries(dialogs)) {
    for (const width of [1200, 360]) {
      await show(address, width);
      await page.getByRole('button', { name, exact: true }).first().click();
      await page.getByText('Equivalent command').waitFor();
      await save(page, `dialog-${width}-${name}`);
    }
  }
  await show('');
  await broker.kill();
  await page.getByRole('alert').waitFor();
  await save(page, 'away');
} else {
  for (const [name, address] of Object.entries({ overview: '?range=15m', tasks: 'tasks' })) {
    await show(address, 1360);
    await save(page, name);
  }
}
await browser.close();
await broker.close();
