import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { test, type TestContext } from 'node:test';
import type { OutputWrite } from '../src/gen/api';
import { maxCharacters, maxItems, maxSections, OutputTail } from '../src/output/tail';
import { Broker, until } from './support/broker';
import { checkView, openTab, startBroker, type Tab } from './support/browser';

const queue = 'reports';
const report = { queue, type: 'report.write', namedCosts: { tokens: '12000', requests: '1' } };

/** Runs the next task as a pull worker. */
async function lease(broker: Broker) {
  const { deliveries } = await broker.call('WorkerService/Lease', {
    queues: [queue],
    durableSteps: true,
    duration: '600s',
  });
  const held = { taskId: deliveries![0]!.taskId, fencingToken: deliveries![0]!.fencingToken };
  return {
    async emit(...writes: OutputWrite[]) {
      const { results } = await broker.call('OutputService/Emit', { queue, batches: [{ ...held, writes }] });
      assert.equal(results![0]!.message, undefined);
    },
    finish: (outcome: object) => broker.call('WorkerService/Finish', { queue, outcomes: [{ ...held, ...outcome }] }),
  };
}

/** A restarted broker has another port. */
async function stableUrl(t: TestContext, broker: Broker): Promise<string> {
  const proxy = createServer((socket) => {
    pipeline(socket, connect(Number(new URL(broker.url).port), '127.0.0.1'), socket, () => socket.destroy());
  });
  t.after(() => proxy.close());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/`;
}

const shows = (tab: Tab, ...texts: string[]) =>
  until(
    `the output ${texts.join('|')}`,
    async () => (await tab.page.locator('samp').allTextContents()).join('|') === texts.join('|'),
  );

test('output is shown live as text, across restarts, a hidden tab and a broker restart', async (t) => {
  const broker = await startBroker(t);
  const taskId = await broker.enqueue(report);
  const tab = await openTab(t, await stableUrl(t, broker));
  await tab.open(`tasks/${taskId}`);
  await tab.see('requests = 1, tokens = 12,000', tab.region('Details'));
  assert.equal(await tab.region('Output').count(), 0);

  const first = await lease(broker);
  const title = '<img src=x onerror=alert(1)> Q3\n{"id":9007199254740993}\n';
  await first.emit(
    { text: '<img src=x onerror=alert(1)> ' },
    { text: 'Q3' },
    { json: '{"id":9007199254740993}' },
    { checkpoint: 'MQ==' },
  );
  await first.emit(
    { step: 'sales', text: 'Sales ' },
    { step: 'risks', text: 'Draft' },
    { step: 'sales', text: 'grew.' },
  );
  await shows(tab, title, 'Sales grew.', 'Draft');
  await first.emit({ restartStep: 'risks' }, { step: 'risks', text: 'None.' });
  await shows(tab, title, 'Sales grew.', 'None.');
  await tab.see('live', tab.region('Output'));

  const closed = tab.page.waitForEvent('requestfailed', (request) => request.url().endsWith('/StreamOutput'));
  await tab.setHidden(true);
  await closed;
  await first.emit({ text: 'Unfinished' });
  await tab.setHidden(false);
  await shows(tab, title, 'Sales grew.', 'None.', 'Unfinished');
  await checkView(tab, 'output');

  await first.finish({ released: {} });
  await broker.kill();
  await tab.see('reconnecting', tab.region('Output'));
  await broker.start();
  const second = await lease(broker);
  await second.emit({ text: 'Done.' });
  await second.finish({ completed: {} });
  await shows(tab, `${title}Done.`);
  await tab.region('Output').getByText('live').waitFor({ state: 'detached' });
});

test('output needs read-payloads, and a long stream is read from near its end', async (t) => {
  const rules = ['{who: [viewer], queues: ["*"], rights: [read]}'];
  const broker = new Broker({ rules });
  t.after(() => broker.close());
  const [viewer, root] = [broker.token('viewer'), broker.token('root')];
  await broker.start();
  const taskId = await broker.enqueue(report);
  const run = await lease(broker);
  await run.emit(...Array.from({ length: maxItems + 10 }, (_, at) => ({ json: String(at) })));
  await run.finish({ completed: {} });
  const open = async (token: string) => {
    const tab = await openTab(t, broker.url);
    await tab.open(`tasks/${taskId}`);
    await tab.signIn(token);
    return tab;
  };
  await (await open(viewer)).see('Viewing the output requires');
  const tab = await open(root);
  await shows(tab, Array.from({ length: maxItems }, (_, at) => `${at + 10}\n`).join(''));
  await tab.see('Only the end of the output');
  assert.equal(tab.calls.find(({ method }) => method === 'StreamOutput')!.request.afterPosition, '10');
});

test('the output on the page is bounded', () => {
  const viewOf = (length: number, text: string, stepOf: (at: number) => string = () => '') => {
    const tail = new OutputTail(0);
    tail.add(Array.from({ length }, (_, at) => ({ position: String(at + 1), json: `"${text}"`, step: stepOf(at) })));
    const { sections, truncated } = tail.view();
    return [sections.length, sections[0]!.text.length, truncated];
  };
  assert.deepEqual(viewOf(maxItems, 'x'), [1, maxItems, false]);
  assert.deepEqual(viewOf(maxItems + 1, 'x'), [1, maxItems, true]);
  assert.deepEqual(viewOf(3, 'x'.repeat(maxCharacters / 2)), [1, maxCharacters, true]);
  assert.deepEqual(viewOf(1, 'x'.repeat(maxCharacters + 1)), [1, maxCharacters, true]);
  assert.deepEqual(viewOf(maxSections + 1, 'x', String), [maxSections, 1, true]);
});
