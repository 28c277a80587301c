import { call } from '../api/connect';
import type { Worker } from '../gen/api';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { some } from '../text/format';
import type { Action } from './action';

export const drainWorker = ({ workerId, name = '', queues = [], running = 0, draining }: Worker): Action => ({
  offered: !draining && queues.every((queue) => mayChange('operate', queue)),
  verb: 'Drain',
  title: `Drain ${name}`,
  text: 'The worker takes no more tasks, finishes those that it runs, and exits. Nothing here can start it again.',
  danger: true,
  concerns: () => `It has ${some(running, 'task')} now.`,
  line: () => command('worker drain', [workerId]),
  async run() {
    await call('AdminService/DrainWorker', { worker: workerId });
    return { text: `Draining ${name}.` };
  },
});
