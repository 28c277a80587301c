import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bothWays } from '../support/both_ways';
import { checkView, openTab, startBroker } from '../support/browser';

bothWays('a throttle gets, keeps and loses its unit', async (broker, tab, act) => {
  const unit = async () => (await broker.call('ThrottleService/GetThrottle', { name: 'model' })).throttle!.unit;
  await tab.open('throttles');
  await act('Create throttle', { fill: { Name: 'model', 'Rate limit': '300,000,000/m', Unit: 'tokens' } });
  await tab.open('throttles/model');
  await tab.see('300,000,000 tokens/m');
  await act('Edit', { fill: { 'Rate limit': '20000/d' } });
  assert.equal(await unit(), 'tokens');

  const ids = await broker.enqueueMany(2, () => ({ queue: 'q', type: 'write', namedCosts: { tokens: '12000' } }));
  await broker.worker('w', ['q'], { write: 'true' });
  await broker.reaches('completed', ids[0]!);
  await tab.open(`tasks/${ids[1]}`);
  await tab.link('View throttle').click();
  await tab.see('20,000 tokens/d');
  await tab.see('Available (tokens)');
  await checkView(tab, 'throttle-unit');

  await act('Edit', { fill: { Unit: '' } });
  assert.equal(await unit(), undefined);
});

test('the meter of an idle group is not shown as that of all tasks', async (t) => {
  const broker = await startBroker(t);
  await broker.call('ThrottleService/CreateThrottle', {
    throttle: { name: 'model', per: 'THROTTLE_PER_GROUP', unit: 'tokens', rate: { tasks: 100, period: '86400s' } },
  });
  const id = await broker.enqueue({ queue: 'q', type: 'write', group: 'acme', namedCosts: { tokens: '60' } });
  await broker.worker('w', ['q'], { write: 'true' });
  await broker.reaches('completed', id);
  // The broker stores only the hash of an idle group's name.
  await broker.kill();
  await broker.start();
  const tab = await openTab(t, broker.url);
  await tab.open('throttles/model');
  await tab.see('unknown group', tab.region('Current usage'));
});
