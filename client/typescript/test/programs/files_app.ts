// The sandbox module of files_test.ts.
import { Worker } from '../../src/index';

export const worker = new Worker().handle('copy', async ({ name }, task) =>
  task.step.run('copy', async () => task.attach(name, await task.open('in'))),
);
