// What TypeScript accepts and refuses: `tsc` checks this file, and nobody runs it.
import type { Client, Worker } from '../src/index';

interface Tasks {
  'mail.welcome': { payload: { to: string }; result: { sent: boolean } };
  'mail.clean': { payload: undefined; result: number };
}

export async function typed(client: Client<Tasks>, worker: Worker<Tasks>): Promise<void> {
  const { sent } = await (await client.enqueue('mail', 'mail.welcome', { to: 'ada' }, { delay: '1m' })).result();
  sent satisfies boolean;
  await client.enqueue('mail', 'mail.clean');
  await client.enqueueMany([{ queue: 'mail', type: 'mail.welcome', payload: { to: 'ada' } }]);
  worker.handle('mail.welcome', ({ to }) => ({ sent: to === 'ada' }));
  worker.handle('mail.welcome', (_, task) => {
    task.enqueue('mail', 'mail.welcome', { to: 'bea' });
    return { sent: true };
  });

  // @ts-expect-error -- no such type
  await client.enqueue('mail', 'mail.welcom', { to: 'ada' });
  // @ts-expect-error -- another payload
  await client.enqueue('mail', 'mail.welcome', { too: 'ada' });
  // @ts-expect-error -- no payload
  await client.enqueue('mail', 'mail.welcome');
  // @ts-expect-error -- another payload
  await client.enqueueMany([{ queue: 'mail', type: 'mail.welcome', payload: 5 }]);
  // @ts-expect-error -- no such option
  await client.enqueue('mail', 'mail.clean', undefined, { dely: '1m' });
  // @ts-expect-error -- another result
  worker.handle('mail.welcome', () => ({ sent: 'yes' }));
  // @ts-expect-error -- no such type
  worker.handle('mail.goodbye', () => undefined);
}

export async function untyped(client: Client, worker: Worker): Promise<void> {
  const task = await client.enqueue('mail', 'anything', { at: new Date() });
  const result = (await task.result()) as { sent: boolean };
  result.sent satisfies boolean;
  worker.handle('anything', async ({ to }) => ({ sent: to as string }));
}
