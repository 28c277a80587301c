// The sandbox module of workflow_features_test.ts. It does not know the broker's address.
import { setTimeout } from 'node:timers/promises';
import { Worker } from '../../src/index';

export const worker = new Worker().handle('durable', async ({ nap = '1h' }, { step }) => {
  const pid = await step.run('pid', () => process.pid);
  await step.sleep('nap', nap);
  const { value } = await step.waitForSignal('go');
  const mapped = await step.map('map', 'echo', [1, null], { maxFailures: 1 });
  return { sameProcess: pid === process.pid, mapped, called: await step.call('call', 'echo', value) };
});

worker.handle('endless', async (_, { step }) => {
  for (let at = 0; ; at++) await step.run(`a${at}`, () => setTimeout(500));
});

worker.handle('races', (_, task) => Promise.race([setTimeout(1e6, 0, { ref: false }), task.step.run('a', () => 1)]));
