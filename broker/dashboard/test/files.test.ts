import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { TaskFile } from '../src/gen/api';
import { Broker } from './support/broker';
import { checkView, openTab, startBroker, type Tab } from './support/browser';

const queue = 'reports';

async function upload(broker: Broker, name: string, body: Buffer | string, type: string, lease = {}) {
  const authorization = broker.rootToken ? { Authorization: `Bearer ${broker.rootToken}` } : undefined;
  const response = await fetch(`${broker.url}files?${new URLSearchParams({ queue, name, ...lease }).toString()}`, {
    method: 'POST',
    headers: { 'Content-Type': type, Connection: 'close', ...authorization },
    body: new Uint8Array(Buffer.from(body)),
  });
  assert.equal(response.status, 200);
  return (await response.json()) as TaskFile;
}

/** Completes the next task with one output file. */
async function complete(broker: Broker, name: string, body: string, type: string): Promise<void> {
  const { deliveries } = await broker.call('WorkerService/Lease', { queues: [queue], duration: '600s' });
  const lease = { taskId: deliveries![0]!.taskId, fencingToken: deliveries![0]!.fencingToken };
  await broker.call('FileService/AttachFile', { ...lease, file: await upload(broker, name, body, type, lease) });
  await broker.call('WorkerService/Finish', { queue, outcomes: [{ ...lease, completed: {} }] });
}

async function download(tab: Tab, start: () => Promise<unknown>): Promise<[name: string, content: Buffer]> {
  const [file] = await Promise.all([tab.page.waitForEvent('download'), start()]);
  return [file.suggestedFilename(), readFileSync(await file.path())];
}

test("a task's page lists its input and output files, and downloads each under its name", async (t) => {
  const broker = await startBroker(t);
  const name = 'März #1 <b> 50% & more.txt';
  const input = randomBytes(3 << 19);
  const files = [await upload(broker, name, input, 'text/plain')];
  const taskId = await broker.enqueue({ queue, type: 'report', files, keepInput: true });
  const tab = await openTab(t, broker.url);
  tab.allowed.push(`${broker.url}tasks/`);
  await tab.open(`tasks/${taskId}`);
  await tab.see('1.5 MiB', tab.region('Input files'));
  assert.equal(await tab.region('Output files').count(), 0);

  await complete(broker, name, 'done', 'text/plain');
  await tab.see('4 B', tab.region('Output files'));
  await checkView(tab, 'files');
  // Chromium replaces the characters that Windows forbids.
  const saved = 'März #1 _b_ 50% & more.txt';
  const click = (region: string) => download(tab, () => tab.link(name, tab.region(region)).click());
  assert.deepEqual(await click('Output files'), [saved, Buffer.from('done')]);
  assert.deepEqual(await click('Input files'), [saved, input]);
});

test('a signed-in user downloads a file with the session', async (t) => {
  const broker = new Broker({ rules: ['{who: [ann], queues: ["*"], rights: [read, read-payloads]}'] });
  t.after(() => broker.close());
  const token = broker.token('ann');
  await broker.start();
  const taskId = await broker.enqueue({ queue, type: 'report' });
  await complete(broker, 'empty.txt', '', 'text/plain');
  const tab = await openTab(t, broker.url);
  tab.allowed.push(`${broker.url}tasks/`);
  await tab.open(`tasks/${taskId}`);
  await tab.signIn(token);
  assert.deepEqual(await download(tab, () => tab.link('empty.txt').click()), ['empty.txt', Buffer.of()]);
});

test("HTML and SVG files do not run in the dashboard's origin", async (t) => {
  const broker = await startBroker(t);
  const script = '<script>localStorage.setItem("ran", "yes")</script>';
  const samples = [
    ['page.html', script, 'text/html'],
    ['image.svg', `<svg xmlns="http://www.w3.org/2000/svg">${script}</svg>`, 'image/svg+xml'],
  ] as const;
  const tab = await openTab(t, broker.url);
  tab.allowed.push(`${broker.url}tasks/`, `${broker.url}downloads/`);
  await tab.open('tasks');
  for (const [name, body, type] of samples) {
    const taskId = await broker.enqueue({ queue, type: 'report' });
    await complete(broker, name, body, type);
    const { url } = await broker.call('FileService/CreateFileLink', { taskId, name });
    for (const target of [url!, `${broker.url}tasks/${taskId}/files/${name}`]) {
      const navigate = () => tab.page.evaluate((address) => location.assign(address), target);
      assert.deepEqual(await download(tab, navigate), [name, Buffer.from(body)]);
    }
  }
  assert.equal(tab.page.url(), `${broker.url}#/tasks`);
  assert.equal(await tab.page.evaluate(() => localStorage.getItem('ran')), null);
});

test('a link that is opened before the task has finished starts the download by itself', async (t) => {
  const broker = await startBroker(t);
  const taskId = await broker.enqueue({ queue, type: 'report' });
  const { url } = await broker.call('FileService/CreateFileLink', { taskId, name: 'report.csv' });
  const tab = await openTab(t, broker.url);
  tab.allowed.push(url!, `${broker.url}favicon.ico`);
  assert.equal((await tab.page.goto(url!))!.status(), 202);
  const finish = () => complete(broker, 'report.csv', 'a,b', 'text/csv');
  assert.deepEqual(await download(tab, finish), ['report.csv', Buffer.from('a,b')]);
});
