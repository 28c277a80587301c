// A worker whose tasks take as long as their payload says, in milliseconds; a text ends the process at once.
import { Worker, type PenstockError } from '../../src/index';

const worker = new Worker({ queues: ['slow'], drainGrace: '1m' });
worker.handle('slow.wait', async (payload: number | string) => {
  if (typeof payload === 'string') process.exit(9);
  console.log('begun');
  await new Promise((resolve) => setTimeout(resolve, payload));
  return 'waited';
});
void worker.run().then(
  () => console.log('ended'),
  (error: PenstockError) => console.log(error.code),
);
