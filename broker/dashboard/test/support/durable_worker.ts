// A worker with a durable handler, built from a copy of the TypeScript library so that the library's tests can run too.
import { execFileSync } from 'node:child_process';
import { cpSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';
import type { Broker } from './broker';

const program = `
  import { Worker } from './src/index';

  const worker = new Worker({ queues: ['orders'], name: 'orders-1' });
  worker.handle('item.pack', (item) => item);
  worker.handle('order.fulfil', async (items, task) => {
    const { step } = task;
    await step.run('charge', () => 'receipt');
    for await (const _ of step.map('pack', 'item.pack', items));
    task.progress(40, 'packed');
    await Promise.all([step.waitForSignal('approved', { timeout: '2d' }), step.waitForSignal('paid')]);
    await step.sleep('cool-off', '1d');
  });
  worker.handle('order.ship', async (failsInStep, { step }) => {
    await step.run('charge', () => 'receipt');
    const fail = () => {
      throw new Error('the carrier is down');
    };
    await (failsInStep ? step.run('ship', fail) : fail());
  });
  worker.start();`;

/** Bundles a program that imports the library from "./src/index", and returns its file. */
export async function buildProgram(broker: Broker, contents: string): Promise<string> {
  const library = join(broker.folder, 'library');
  const options = { recursive: true, filter: (path: string) => !path.endsWith('/gen') };
  for (const name of ['src', 'scripts']) cpSync(join('../../client/typescript', name), join(library, name), options);
  symlinkSync(resolve('../../proto'), join(library, 'proto'));
  symlinkSync(resolve('node_modules'), join(library, 'node_modules'));
  execFileSync(process.execPath, ['scripts/generate.mjs'], { cwd: library });
  const outfile = join(library, 'worker.cjs');
  const stdin = { contents, resolveDir: library };
  await build({ stdin, outfile, bundle: true, platform: 'node', packages: 'external' });
  return outfile;
}

export async function startDurableWorker(broker: Broker): Promise<void> {
  broker.node(await buildProgram(broker, program));
}
