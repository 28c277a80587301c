import assert from 'node:assert/strict';
import { bothWays } from '../support/both_ways';

bothWays('a source cursor is shown, reset and deleted', async (broker, tab, act) => {
  const id = { queue: 'q', name: 'orders' };
  await broker.call('SourceService/AdvanceCursor', { ...id, value: btoa('7'), description: 'offset 7' });
  await tab.open('sources');
  await tab.see('offset 7');
  await tab.isUsable();
  await act('Reset', { typed: 'orders' });
  assert.equal((await broker.call('SourceService/GetCursor', id)).cursor!.value, undefined);
  await act('Delete', { typed: 'orders' });
  await tab.see('No source cursors');
});

bothWays('a source with a gap is shown, acknowledged and deleted', async (broker, tab, act) => {
  await broker.call('SourceService/ReportSource', {
    name: 'shop',
    kind: 'postgres',
    relay: { instance: 'a', state: 'SOURCE_STATE_UP' },
    gaps: ['30 rows were lost'],
    stopping: true,
  });
  await tab.open('');
  await tab.see('It is down', tab.region('Health'));
  await tab.link('Sources', tab.page.getByRole('navigation')).click();
  await tab.page.getByRole('heading', { name: 'Sources' }).waitFor();
  await tab.see('30 rows were lost', tab.region('Health'));
  await tab.isUsable();
  await act('Acknowledge', {});
  assert.equal((await broker.call('SourceService/ListSources', {})).sources![0]!.gaps, undefined);
  await act('Delete', { typed: 'shop' });
  await tab.see('No relay has reported a source');
});

bothWays('events are turned on, changed and turned off', async (broker, tab, act) => {
  for (const name of ['q', 'sink']) await broker.call('AdminService/CreateQueue', { queue: { name } });
  const events = async () => (await broker.call('AdminService/GetQueue', { name: 'q' })).queue!.settings!.events;
  await tab.open('queues/q');
  await act('Edit', { fill: { 'Event queue': 'sink', 'Results in events': 'yes' } });
  await tab.see('completed, cancelled, dead', tab.region('Settings'));
  await act('Edit', { fill: { 'Event states': 'completed,dead' } });
  const states = ['TASK_STATE_COMPLETED', 'TASK_STATE_DEAD'];
  assert.deepEqual(await events(), { queue: 'sink', states, includeResult: true });
  await act('Edit', { fill: { 'Event queue': '' } });
  assert.equal(await events(), undefined);
});
