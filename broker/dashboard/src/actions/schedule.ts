import { call } from '../api/connect';
import type { Overlap, Schedule } from '../gen/api';
import { href, taskHref } from '../state/route';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { typeOf } from '../text/task';
import type { Action } from './action';

const overlapNotes: Partial<Record<Overlap, string>> = {
  OVERLAP_CANCEL_PREVIOUS: 'This cancels the previous run if it has not finished. ',
  OVERLAP_SKIP: 'The run is rejected if the previous one has not finished. ',
};

export const runSchedule = ({ name = '', task = {}, overlap = 'OVERLAP_ALLOW' }: Schedule): Action => ({
  offered: mayChange('operate', task.queue),
  verb: 'Run now',
  title: `Run ${name} now`,
  text: `${overlapNotes[overlap] ?? ''}The next scheduled run is not affected.`,
  concerns: () => `1 task of type ${typeOf(task)} will be enqueued in ${task.queue ?? ''}.`,
  line: () => command('schedule run', [name]),
  async run({ requestId }) {
    const { taskId } = await call('ScheduleService/RunScheduleNow', { name, requestId });
    return { text: 'Enqueued 1 task.', link: { href: taskHref(taskId), text: 'View task' } };
  },
});

export function pauseOrResumeSchedule({ name = '', task, paused, suspended }: Schedule): Action {
  const stopped = !!paused || !!suspended;
  return {
    offered: mayChange('operate', task?.queue),
    verb: stopped ? 'Resume' : 'Pause',
    title: `${stopped ? 'Resume' : 'Pause'} ${name}`,
    text: stopped
      ? 'The schedule continues with its next run. Runs missed during the pause are skipped.'
      : 'The schedule enqueues no tasks until it is resumed. Existing tasks are not affected.',
    line: () => command(stopped ? 'schedule resume' : 'schedule pause', [name]),
    async run() {
      await call(stopped ? 'ScheduleService/ResumeSchedule' : 'ScheduleService/PauseSchedule', { name });
      return { text: `${stopped ? 'Resumed' : 'Paused'} ${name}.` };
    },
  };
}

export const deleteSchedule = ({ name = '', task, declaredBy }: Schedule): Action => ({
  offered: !declaredBy && mayChange('administer', task?.queue),
  verb: 'Delete',
  title: `Delete schedule ${name}`,
  text: 'The schedule is permanently deleted.',
  danger: true,
  concerns: () => 'No tasks will be deleted.',
  line: () => command('schedule delete', [name]),
  async run() {
    await call('ScheduleService/DeleteSchedule', { name });
    return { text: `Deleted ${name}.`, leaveTo: href('schedules') };
  },
});
