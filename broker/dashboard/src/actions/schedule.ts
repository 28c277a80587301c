import { call } from '../api/connect';
import type { Schedule } from '../gen/api';
import { href, taskHref } from '../state/route';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import type { Action } from './action';

export const runSchedule = ({ name = '', task: { queue = '', type = '' } = {} }: Schedule): Action => ({
  offered: mayChange('operate', queue),
  verb: 'Run now',
  title: `Run ${name} now`,
  text: 'Its next tick stays as it is.',
  concerns: () => `This makes 1 task, of type ${type} in ${queue}.`,
  line: () => command('schedule run', [name]),
  async run() {
    const { taskId } = await call('ScheduleService/RunScheduleNow', { name });
    return { text: 'Enqueued 1 task.', link: { href: taskHref(taskId), text: 'See the task' } };
  },
});

export const pauseOrResumeSchedule = ({ name = '', task, paused }: Schedule): Action => ({
  offered: mayChange('operate', task?.queue),
  verb: paused ? 'Resume' : 'Pause',
  title: `${paused ? 'Resume' : 'Pause'} ${name}`,
  text: paused
    ? 'It goes on with its next tick. Ticks that came during the pause are not made up for.'
    : 'No tick makes a task until it is resumed. Tasks that it made stay.',
  line: () => command(paused ? 'schedule resume' : 'schedule pause', [name]),
  async run() {
    await call(paused ? 'ScheduleService/ResumeSchedule' : 'ScheduleService/PauseSchedule', { name });
    return { text: `${paused ? 'Resumed' : 'Paused'} ${name}.` };
  },
});

export const deleteSchedule = ({ name = '', task }: Schedule): Action => ({
  offered: mayChange('administer', task?.queue),
  verb: 'Delete',
  title: `Delete ${name}`,
  text: 'The schedule is deleted for good.',
  danger: true,
  concerns: () => 'No task is deleted: those that it made stay.',
  line: () => command('schedule delete', [name]),
  async run() {
    await call('ScheduleService/DeleteSchedule', { name });
    return { text: `Deleted ${name}.`, leaveTo: href('schedules') };
  },
});
