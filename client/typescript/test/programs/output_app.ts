// The sandbox module of output_test.ts.
import { Worker } from '../../src/index';

export const worker = new Worker().handle('write', async (_, task) => {
  await task.emit('title');
  await task.step.run('body', async () => {
    for (let i = 0; i < 3; i++) await task.emit(String(i).repeat(200_000));
    task.reportCost({ tokens: 30 });
  });
  await task.step.sleep('pause', '1h');
  task.reportCost({ tokens: 20 });
  void task.emit('end');
});
