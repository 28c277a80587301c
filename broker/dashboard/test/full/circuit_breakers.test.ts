import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bothWays } from '../support/both_ways';
import { Broker, until } from '../support/broker';
import { openTab, startBroker } from '../support/browser';

const create = 'penstock throttle create crm --queue q --per group --window 1';
const taskOf = (group: string) => ({ queue: 'q', type: 'sync', group });

async function throttleOf(broker: Broker) {
  return (await broker.call('ThrottleService/GetThrottle', { name: 'crm' })).throttle!;
}

/** Opens each group's circuit with one failure. Tasks of the type `sync` run the script. */
async function trip(broker: Broker, groups: string[], openFor = '1h', script = 'true'): Promise<void> {
  await broker.paste(`${create} --open-for ${openFor}`);
  await broker.worker('w', ['q'], { fail: 'exit 1', sync: script });
  const retryPolicy = { maxAttempts: 1 };
  for (const group of groups) await broker.enqueue({ queue: 'q', type: 'fail', group, retryPolicy });
  await until('open circuits', async () => Number((await throttleOf(broker)).openCircuits) === groups.length);
}

bothWays('a circuit breaker is created, edited and removed', async (broker, tab, act) => {
  const stored = async () => (await throttleOf(broker)).circuitBreaker;
  const errorTypes = ['Error<a, b>', '*url.Error'];
  const defaults = { failurePercent: 50, window: 20, openFor: '10s', maxOpenFor: '300s' };
  await tab.open('throttles');
  await act('Create throttle', {
    fill: { Name: 'crm', 'Circuit breaker': 'on', Window: '5', 'Error types': errorTypes.join('\n') },
  });
  await tab.open('throttles/crm');
  await act('Edit', { fill: { 'Concurrency limit': '2' } });
  assert.deepEqual(await stored(), { ...defaults, window: 5, errorTypes });
  await tab.see('2 concurrent, circuit breaker');
  await act('Edit', { fill: { 'Failure threshold': '80', 'Error types': '' } });
  assert.deepEqual(await stored(), { ...defaults, window: 5, failurePercent: 80 });
  await tab.see('80% of the last 5 attempts');
  await act('Edit', { fill: { 'Circuit breaker': 'off' } });
  assert.equal(await stored(), undefined);
});

bothWays('open circuits are found and reset', async (broker, tab, act) => {
  await trip(broker, ['acme', 'globex']);
  const acme = await broker.enqueue(taskOf('acme'));
  const globex = await broker.enqueue(taskOf('globex'));
  await tab.open('');
  await tab.link('Throttle crm', tab.region('Health')).waitFor();
  await tab.open('throttles');
  await tab.see('2 open circuits', tab.row('crm'));
  await tab.open(`tasks/${acme}`);
  await tab.link('View circuit breaker').click();
  await tab.see('circuit open', tab.row('acme'));
  await tab.isUsable();
  await act('Reset', { row: 'acme' });
  await broker.reaches('completed', acme);
  assert.equal((await throttleOf(broker)).openCircuits, '1');
  await act('Reset circuits');
  await broker.reaches('completed', globex);
});

test('a half-open circuit and an invalid setting are shown on a phone', async (t) => {
  const broker = await startBroker(t);
  await trip(broker, ['acme'], '1ms', broker.gate('never').wait);
  await broker.reaches('running', await broker.enqueue(taskOf('acme')));
  const tab = await openTab(t, broker.url, { viewport: { width: 360, height: 740 } });
  await tab.open('throttles/crm');
  await tab.see('circuit half-open', tab.row('acme'));
  await tab.isUsable();
  await tab.button('Edit').click();
  await tab.fill({ 'Failure threshold': '101' });
  await tab.button('Save', tab.dialog).click();
  await tab.see(/Failure threshold \(%\): .*100/, tab.dialog);
  await tab.isUsable();
});

for (const right of ['read', 'operate']) {
  test(`circuit actions match the permission ${right}`, async (t) => {
    const broker = new Broker({ rules: [`{who: [ann], queues: [q], rights: [${right}]}`] });
    t.after(() => broker.close());
    const token = broker.token('ann');
    await trip(await broker.start(), ['acme']);
    const tab = await openTab(t, broker.url);
    await tab.open('throttles/crm');
    await tab.signIn(token);
    await tab.see('circuit open');
    const actions = await tab.page.locator('main button[title]').allTextContents();
    assert.deepEqual(actions, right === 'operate' ? ['Reset circuits', 'Reset'] : []);
  });
}
