// The sandbox module of workflow_features_test.ts. It does not know the broker's address.
import { Worker } from '../../src/index';

export const worker = new Worker().handle('durable', async ({ nap = '1h' }, { step }) => {
  const pid = await step.run('pid', () => process.pid);
  await step.sleep('nap', nap);
  const { value } = await step.waitForSignal('go');
  const mapped = await step.map('map', 'echo', [1, null], { maxFailures: 1 });
  return { sameProcess: pid === process.pid, mapped, called: await step.call('call', 'echo', value) };
});
