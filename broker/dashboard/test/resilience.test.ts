// The page with much to show, and while things around it go wrong.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { Broker, until } from './support/broker';
import { openTab, startBroker } from './support/browser';

test('behind a proxy with a path prefix, the page says when the broker is away, and goes on when it is back', async (t) => {
  const broker = new Broker();
  t.after(() => broker.close());
  let up = true;
  const proxy = createServer((asked, answer) => {
    if (!up || !asked.url!.startsWith('/ops/penstock/')) return void answer.writeHead(502).end('<h1>Bad gateway</h1>');
    const { method, headers, url: path } = asked;
    const passed = request(broker.url, { method, headers, path, agent: false }, (reply) => {
      reply.on('error', () => answer.destroy()).pipe(answer.writeHead(reply.statusCode!, reply.headers));
    });
    asked.pipe(passed.on('error', () => answer.destroy()));
  });
  t.after(() => proxy.close().closeAllConnections());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/ops/penstock/`;
  await broker.start('--web.url', url);
  await broker.enqueue({ queue: 'mail', type: 't', delay: '9000s' });
  const tab = await openTab(t, url);
  await tab.open('');
  await tab.row('mail').waitFor();
  await tab.see(/^All systems healthy$/);

  up = false;
  await broker.kill();
  await tab.see(/Showing stale data from .* ago/);
  await tab.see('Broker status unknown');
  assert.equal(await tab.row('mail').count(), 1);
  await tab.isUsable();

  await broker.start('--web.url', url);
  up = true;
  await tab.see(/^All systems healthy$/);
  await tab.page.locator('.banner').waitFor({ state: 'detached' });

  // A broker that hangs refuses nothing, and its figures are stale all the same.
  broker.process.kill('SIGSTOP');
  await tab.see('Showing stale data from');
  broker.process.kill('SIGCONT');
  await tab.page.locator('.banner').waitFor({ state: 'detached' });
});

test("ages are right when the browser's clock is wrong", async (t) => {
  const broker = await startBroker(t);
  const id = await broker.enqueue({ queue: 'q', type: 't', delay: `${50 * 3600 + 1800}s` });
  const tab = await openTab(t, broker.url, { timezoneId: 'Asia/Kolkata' });
  await tab.page.clock.setSystemTime('2001-01-01');
  await tab.open('tasks?queue=q&created-after=1h');
  await tab.see('in 2d 2h', tab.row(id));
  await tab.link(id).click();
  await tab.see('+0530');
  await tab.page.getByLabel('Time zone').selectOption('utc');
  await tab.see(`${(await broker.task(id)).runTime!.slice(0, 19).replace('T', ' ')} UTC`);
});

test('of thousands of rows a hundred are drawn, and all can be reached', async (t) => {
  const broker = await startBroker(t);
  await broker.enqueueMany(2500, (at) => ({ queue: `q${at}`, type: 't' }));
  await broker.enqueueMany(6000, () => ({ queue: 'q2000', type: 'late', startWithin: '0.001s' }));
  await broker.has('q2000', { dead: 6000 });
  const tab = await openTab(t, broker.url);
  await tab.open('queues');
  await tab.see('1 to 100 of 2,500');
  await tab.rows(100);
  await tab.button('Next').click();
  await tab.link('q199').waitFor();
  await tab.button('Dead').click();
  await tab.see('6,000', tab.page.locator('tbody tr').first());
  await tab.page.getByLabel('Search queues').fill('q2499');
  await tab.rows(1);

  await tab.page.goto(`${broker.url}#/tasks?queue=q2000&state=dead`);
  const seen = new Set<string>();
  for (const first of [1, 101, 201]) {
    await tab.see(new RegExp(`^${first} to ${first + 99} of`));
    for (const id of await tab.page.locator('tbody .id').allTextContents()) seen.add(id);
    await tab.button('Next').click();
  }
  assert.equal(seen.size, 300);

  await tab.link(/^Dead tasks/).click();
  await tab.see('Loaded 5,000 of 6,000');
  await tab.button('Redrive', tab.row('expired')).click();
  await tab.see('not loaded yet are left out', tab.dialog);
  await tab.page.keyboard.press('Escape');
  await tab.button('Load more').click();
  await tab.see('6,000', tab.row('expired'));
});

test('open pages ask only for what the broker shares among them, and hidden ones for nothing', async (t) => {
  const broker = await startBroker(t);
  await broker.enqueue({ queue: 'q', type: 't', delay: '9000s' });
  const tab = await openTab(t, broker.url);
  await tab.page.clock.install();
  const statusCalls = () => tab.calls.filter(({ method }) => method === 'GetStatus');
  for (const [address, text] of Object.entries({
    '': 'History',
    queues: 'Oldest',
    workers: 'No worker',
    'queues/q': 'No due tasks',
  })) {
    await tab.open(address);
    await tab.see(text);
    tab.calls.length = 0;
    await until('ten polls', async () => {
      await tab.page.clock.fastForward(2000);
      return statusCalls().length >= 10;
    });
    assert.ok(statusCalls().every(({ request }) => request.maxAge === '1s'));
    const others = tab.calls.filter(({ method }) => !['GetStatus', 'GetStats', 'GetCaller'].includes(method));
    assert.deepEqual(others, []);
  }

  await tab.open('schedules');
  await tab.see('No schedule');
  const shared = new Set<string>();
  tab.page.on('request', (request) => request.headers()['cache-control'] === 'max-age=1' && shared.add(request.url()));
  await until('a poll that may be shared', async () => {
    await tab.page.clock.fastForward(2000);
    return [...shared].some((url) => url.endsWith('/ListSchedules'));
  });

  await tab.open('workers');
  const asked = await tab.page.evaluateHandle(() => {
    const asked = { count: 0 };
    const real = fetch;
    window.fetch = (...request) => (asked.count++, real(...request));
    Object.defineProperty(document, 'hidden', { value: true });
    return asked;
  });
  for (let minute = 0; minute < 10; minute++) await tab.page.clock.fastForward(60_000);
  assert.equal(await asked.evaluate(({ count }) => count), 0);
});
