import { call } from '../api/connect';
import type { Worker } from '../gen/api';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { some } from '../text/format';
import type { Action } from './action';

export const drainWorker = ({
  workerId,
  name = '',
  queues = [],
  running = 0,
  draining,
  pull,
  withheld,
}: Worker): Action => ({
  offered: !draining && !pull && !withheld && queues.every((queue) => mayChange('operate', queue)),
  verb: 'Drain',
  title: `Drain ${name}`,
  text: 'The worker stops accepting tasks, finishes its running tasks and exits. It cannot be restarted from the dashboard.',
  danger: true,
  concerns: () => `The worker is running ${some(running, 'task')}.`,
  line: () => command('worker drain', [workerId]),
  async run() {
    await call('AdminService/DrainWorker', { worker: workerId });
    return { text: `Draining ${name}.` };
  },
});
