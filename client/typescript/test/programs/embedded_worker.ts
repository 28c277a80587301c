// An application that outlives every failure of its embedded worker.
import { Client, Worker } from '../../src/index';

const fail = (): Promise<never> => Promise.reject(new Error('unreachable'));

async function main(): Promise<void> {
  const client = new Client();
  const logging: object[] = [{ log: fail }, { logger: { info: fail, warn: fail, error: fail } }];
  for (const options of logging) {
    const worker = new Worker({ queues: ['embedded'], maxStuck: 0, drainGrace: 0, ...options });
    worker.on('failed', fail).on('dead', fail).on('stop', fail);
    worker.handle('hang', () => {
      // Long enough for the worker command to exit.
      if ('log' in options) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4000);
      return new Promise(() => undefined);
    });
    await client.enqueue('embedded', 'hang', 1, { runTimeout: 20, maxAttempts: 1 });
    await worker.run().catch((error) => console.log(error.limit));
  }
}

void main();
