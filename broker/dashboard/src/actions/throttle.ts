import { call } from '../api/connect';
import { toDuration } from '../api/values';
import type { Throttle } from '../gen/api';
import { href } from '../state/route';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { throttleRate } from '../text/format';
import { ifGiven, parseCount, parseRate } from '../text/parse';
import { changed, type Action, type Values } from './action';

export function changeThrottle({ name = '', maxRunning, rate }: Throttle): Action {
  const fields = [
    { name: 'max-running', label: 'Max running', hint: 'no limit', initial: maxRunning?.toString() },
    { name: 'rate', label: 'Rate', hint: 'no limit; or 100/s', initial: rate && throttleRate(rate) },
  ];
  // A burst that was chosen stays; one that was the default follows the rate.
  const burst = rate?.burst !== rate?.tasks ? rate?.burst : undefined;
  const removed = (values: Values) => ({
    'no-max-running': maxRunning !== undefined && !values['max-running'],
    'no-rate': rate !== undefined && !values.rate,
  });
  return {
    offered: mayChange('administer'),
    verb: 'Change',
    title: `Change ${name}`,
    text: 'The change holds at once, also for tasks that wait already. Running tasks go on.',
    fields,
    line(values) {
      const changes = changed(fields, values);
      const kept = { burst: changes.rate && burst?.toString() };
      return command('throttle update', [name], { ...changes, ...kept, ...removed(values) });
    },
    async run({ values }) {
      const changes = changed(fields, values);
      const newRate = ifGiven(changes.rate, parseRate);
      await call('ThrottleService/UpdateThrottle', {
        name,
        maxRunning: ifGiven(changes['max-running'], parseCount),
        rate: newRate && { tasks: newRate.tasks, period: toDuration(newRate.period), burst },
        noMaxRunning: removed(values)['no-max-running'],
        noRate: removed(values)['no-rate'],
      });
      return { text: `Changed ${name}.` };
    },
  };
}

export const deleteThrottle = ({ name = '' }: Throttle): Action => ({
  offered: mayChange('administer'),
  verb: 'Delete',
  title: `Delete ${name}`,
  text: 'The throttle is deleted for good.',
  danger: true,
  concerns: () => 'No task is deleted. All that it holds back may start at once.',
  line: () => command('throttle delete', [name]),
  async run() {
    await call('ThrottleService/DeleteThrottle', { name });
    return { text: `Deleted ${name}.`, leaveTo: href('throttles') };
  },
});
