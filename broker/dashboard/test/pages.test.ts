// What each page shows.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { until } from './support/broker';
import { openTab, startBroker } from './support/browser';
import { failAsTold, lists, makeBusy, makeTrouble, once } from './support/scenes';

const narrowAndDark = { viewport: { width: 360, height: 740 }, colorScheme: 'dark' } as const;

test('an empty broker is well, and its pages tell how to begin', async (t) => {
  const broker = await startBroker(t);
  const tab = await openTab(t, broker.url, narrowAndDark);
  const texts = [
    'All systems healthy',
    'No queues yet',
    'No matching tasks',
    'No dead tasks',
    'No worker is connected',
    'No schedules',
    'No throttles',
    'No bulk jobs',
    'backup.dir',
    'No entries',
  ];
  const lines: string[] = [];
  for (const [at, list] of lists.entries()) {
    await tab.open(list);
    await tab.see(texts[at]!);
    await tab.isUsable();
    lines.push(...(await tab.page.locator('.empty code').allTextContents()));
  }
  assert.equal(await tab.page.locator('nav a', { hasText: 'Sources' }).count(), 0);
  for (const line of lines.filter((line) => line.startsWith('penstock '))) await broker.paste(line);
  for (const [address, text] of Object.entries({
    'queues/none': 'Queue not found',
    'tasks/0000000004000': 'Task not found',
    '%/%': 'Page not found',
  })) {
    await tab.open(address);
    await tab.see(text);
  }
});

test('a broker that is busy and in trouble', async (t) => {
  const broker = await startBroker(t, { options: ['--backup.dir', 'backups'] });
  const ids = { ...(await makeBusy(broker)), ...(await makeTrouble(broker)) };
  const shown: Record<string, (string | RegExp)[]> = {
    '': [
      /problems need attention/,
      'No connected worker handles image.resize',
      /attempts failed.*timed out|attempts failed.*550/,
      '19 dead tasks',
    ],
    queues: ['no-worker', 'paused'],
    'queues/orders': ['customer-42', 'FIFO key', '1 dead task', 'billing@app2'],
    'queues/reports': ['report-servers', 'group acme'],
    'tasks?queue=mail&state=dead': ['550 no such user user3@example.org'],
    [`tasks/${ids.running}`]: ['62%', 'reading 4,812 orders', '"page": 31', '"customer": "acme"', 'tenant = acme'],
    [`tasks/${ids.dead}`]: ['Failed after 3 attempts', 'Attempt 3', 'HTTP 502 from the payment gateway'],
    [`tasks/${ids.retryable}`]: ['Why this task is waiting', 'paused', 'attempt is due', 'unknown'],
    [`tasks/${ids.completed}`]: ['"accepted": true', 'user0@example.org'],
    dead: ['550 no such user …', 'connection to …:587 timed out after 30s'],
    workers: ['reporter@app2', / of 4/],
    schedules: ['30 2 1 7 *', 'every 15m', /^in \d/],
    'schedules/tax-report': ['Next runs', /-15 \d\d:00:00/],
    throttles: ['1 concurrent per group', 'group acme', '100/s'],
    'throttles/report-servers': ['group acme', /^full$/],
    bulk: ['cancel in images', /at most [\d,]+ left/],
    backups: ['nightly'],
    audit: ['PauseQueue', 'StartBulkJob'],
  };
  for (const [name, options] of Object.entries({ 'wide and light': {}, 'at 360 px and dark': narrowAndDark })) {
    await t.test(`each page tells its story, and axe finds nothing: ${name}`, async (t) => {
      const tab = await openTab(t, broker.url, { timezoneId: 'UTC', ...options });
      for (const [address, texts] of Object.entries(shown)) {
        await tab.open(address);
        for (const text of texts) await tab.see(text, tab.page.getByRole('main'));
        await tab.isUsable();
      }
      await tab.open('workers');
      await tab.link('1 of 4', tab.row('reporter@app2')).click();
      await tab.link(ids.running).waitFor();
      await tab.rows(1);
      await tab.open('queues/mail');
      for (const verb of ['Edit', 'Purge']) {
        await tab.button(verb).click();
        await tab.see(verb === 'Purge' ? 'will be deleted' : 'Equivalent command', tab.dialog);
        await tab.isUsable();
        await tab.button('Close', tab.dialog).click();
      }
    });
  }

  await t.test('the keyboard reaches pages, rows, tasks and dialogs', async (t) => {
    const tab = await openTab(t, broker.url);
    const press = async (...keys: string[]) => {
      for (const key of keys) await tab.page.keyboard.press(key);
    };
    const focusIs = (text: string) =>
      tab.page
        .locator(':focus')
        .filter({ hasText: new RegExp(`^${text}$`) })
        .waitFor();
    await tab.open('');
    await press('Tab');
    await focusIs('Skip to content');
    await press('g', 'q');
    await tab.page.getByRole('heading', { name: 'Queues', level: 1 }).waitFor();
    await tab.rows(5);
    await press('j', 'j', 'j', 'k');
    await focusIs('mail');
    await press('Enter');
    await tab.button('Enqueue').waitFor();
    await press('Tab', 'Tab', 'Tab', 'Tab');
    await focusIs('Drain');
    await press('Enter');
    await focusIs('Close');
    await press('Escape');
    await tab.dialog.waitFor({ state: 'detached' });
    await focusIs('Drain');
    await press('/');
    await tab.page.keyboard.type(`${ids.dead}\n`);
    await tab.see('Failed after 3 attempts');
    await press('?');
    await tab.see('Next row', tab.dialog);
  });

  await t.test('colours follow the system until the reader chooses', async (t) => {
    const tab = await openTab(t, broker.url, { colorScheme: 'dark' });
    const isDark = () =>
      tab.page.evaluate(() => parseInt(getComputedStyle(document.body).backgroundColor.slice(4)) < 128);
    await tab.open('');
    assert.equal(await isDark(), true);
    await tab.page.getByLabel('Theme').selectOption('light');
    await tab.page.reload();
    await tab.see('Overview');
    assert.equal(await isDark(), false);
  });

  await t.test('charts have a past when the page opens', async (t) => {
    await until('the backlog in the history', async () =>
      (await broker.call('StatsService/GetStats', { queue: 'images', window: '900s', includePoints: true })).points
        ?.slice(0, -1)
        .some(({ available }) => Number(available) >= 1000),
    );
    const tab = await openTab(t, broker.url);
    for (const address of ['', 'queues/images']) {
      await tab.open(address);
      const chart = tab.page.getByRole('img', { name: /^Available tasks/ });
      assert.match((await chart.getAttribute('aria-label'))!, /peak of 1,\d\d\d in the last 15m/);
    }
  });
});

test('a task is followed live, from why it waits to its result', async (t) => {
  const broker = await startBroker(t);
  const id = await broker.enqueue({ queue: 'reports', type: 'make', payloadText: '{"id":9007199254740993}' });
  const tab = await openTab(t, broker.url);
  await tab.open(`tasks/${id}`);
  await tab.see(/no connected worker/i, tab.region('Why this task is waiting'));
  await tab.see('"id": 9007199254740993', tab.region('Payload'));
  await tab.button('Text').click();
  await tab.see('{"id":9007199254740993}', tab.region('Payload'));

  const [second, last] = [broker.gate('second'), broker.gate('last')];
  const script = `echo first line >&2; ${second.wait}; echo second line >&2; echo penstock-progress: 40 on it >&2; ${last.wait}; printf '\\0\\377'`;
  await broker.worker('w', ['reports'], { make: script });
  await tab.see('first line', tab.region('Log'));
  second.open();
  await tab.see('second line', tab.region('Log'));
  await tab.see('40%', tab.region('Progress'));
  last.open();
  await tab.see('000000 00 ff', tab.region('Result'));
  assert.equal((await tab.region('Log').textContent())!.match(/first line/g)!.length, 1);
  assert.equal(await tab.page.locator('.time-line rect.good').count(), 1);
  const result = await fetch(new URL((await tab.link('Open').getAttribute('href'))!, broker.url));
  assert.deepEqual([...new Uint8Array(await result.arrayBuffer())], [0, 255]);
  const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.button('Download').click()]);
  assert.equal(download.suggestedFilename(), `${id}.result`);

  await tab.open(`tasks/${await broker.enqueue({ queue: 'reports', type: 'make', delay: '7200s' })}`);
  await tab.see(/^(2h|1h 5\dm)/, tab.region('Why this task is waiting').locator('dd'));
});

test('the filter bar has the filters of the command line, and the address has the filter', async (t) => {
  const broker = await startBroker(t);
  const fitting = {
    queue: 'mail',
    type: 'send',
    tags: ['t'],
    key: 'k',
    group: "o'hara",
    payloadJson: { n: 1 },
    delay: '9000s',
  };
  const id = await broker.enqueue(fitting);
  const others = [
    { queue: 'other' },
    { type: 'x' },
    { tags: [] },
    { key: 'x' },
    { group: 'x' },
    { payloadJson: {} },
    { delay: '0s' },
  ];
  await broker.enqueueMany(others.length, (at) => ({ ...fitting, ...others[at] }));
  const tab = await openTab(t, broker.url);
  await tab.open('tasks');
  await tab.see('other', tab.page.locator('tbody'));
  await tab.rows(8);
  const bar = tab.page.getByRole('search');
  await bar.getByText('More filters').click();
  const times = { 'Created after': '2h', 'Created before': '2099-01-01 00:00Z' };
  await tab.fill(
    {
      Queue: 'mail',
      Type: 'send',
      Tag: 't',
      'FIFO key': 'k',
      Group: "o'hara",
      'Payload condition': 'payload.n == 1',
      ...times,
    },
    bar,
  );
  await bar.getByLabel('scheduled').check();
  await tab.rows(1);
  assert.match(
    tab.page.url(),
    /#\/tasks\?queue=mail&type=send&created-after=2h&.*tag=t&key=k&group=o%27hara&.*state=scheduled$/,
  );
  await tab.page.reload();
  await tab.row(id).waitFor();
  await tab.rows(1);
  assert.equal(await broker.paste(`${await tab.page.locator('.copyable code').textContent()} -o name`), `${id}\n`);

  await tab.fill({ 'Created after': 'yesterday' }, bar);
  await tab.button('Search').click();
  await tab.see('Invalid time "yesterday"');
  await tab.fill({ 'Created after': '', 'Payload condition': 'payload.n ==' }, bar);
  await tab.button('Search').click();
  await tab.see(/where/i, tab.page.locator('.note.bad'));
  await tab.link('Clear').click();
  await tab.rows(8);
  assert.equal(await bar.getByLabel('Type').inputValue(), '');
  assert.equal(await bar.getByLabel('scheduled').isChecked(), false);
});

test('names, payloads and errors full of markup stay text', async (t) => {
  const markup = '<img src=x onerror=alert(1)><u>"&amp;</u>';
  const broker = await startBroker(t, { options: ['--backup.dir', 'backups'] });
  await broker.worker(markup, ['q'], { fail: failAsTold, echo: 'cat' });
  const task = {
    queue: 'q',
    payloadText: markup,
    contentType: 'text/html',
    tags: [markup],
    headers: { [markup]: markup },
  };
  const dead = await broker.enqueue({ ...task, type: 'fail', key: markup, group: markup, ...once });
  const completed = await broker.enqueue({ ...task, type: 'echo' });
  await broker.reaches('dead', dead);
  await broker.reaches('completed', completed);
  await broker.call('AdminService/PauseQueue', { name: 'q', group: markup });
  await broker.call('ThrottleService/CreateThrottle', {
    throttle: { name: 't', groups: [markup], maxRunning: 1, note: markup },
  });
  await broker.call('ScheduleService/CreateSchedule', {
    schedule: { name: 's', times: { interval: '9000s' }, task: { ...task, type: 'echo' }, note: markup },
  });
  await broker.call('BulkService/StartBulkJob', {
    spec: { action: 'BULK_ACTION_CANCEL', filter: { queue: 'q', tag: markup } },
  });
  await broker.paste(`penstock backup create --label '${markup}'`);

  const tab = await openTab(t, broker.url);
  const inAddress = `queues/${encodeURIComponent(markup)}`;
  for (const address of [
    '',
    'queues/q',
    inAddress,
    'tasks?queue=q',
    `tasks/${dead}`,
    `tasks/${completed}`,
    'workers',
    'schedules/s',
    'throttles',
    'bulk',
    'backups',
    'audit',
    'dead',
  ]) {
    await tab.open(address);
    await tab.see('img src=x onerror=alert(1)');
    assert.equal(await tab.page.locator('main :is(img, u)').count(), 0, address);
  }
  await tab.button('Redrive').click();
  await tab.see(markup, tab.dialog);
});

test('the page is at most 120 KB gzip, has the licence of Preact, and its policy allows nothing unsafe', async (t) => {
  const broker = await startBroker(t);
  const files = await Promise.all(['', 'app.js', 'app.css', 'icon.svg'].map((file) => fetch(broker.url + file)));
  assert.deepEqual(
    files.map((file) => file.status),
    [200, 200, 200, 200],
  );
  const texts = await Promise.all(files.map((file) => file.text()));
  const bytes = texts.reduce((sum, text) => sum + gzipSync(text).length, 0);
  t.diagnostic(`${bytes} bytes gzip`);
  assert.ok(bytes <= 120_000, `${bytes} bytes`);
  assert.match(texts[1]!, /Jason Miller[^]*Permission is hereby granted/);
  const policy = files[0]!.headers.get('Content-Security-Policy')!;
  assert.match(policy, /default-src 'none'/);
  assert.doesNotMatch(policy, /unsafe-/);
});
