import { call } from '../api/connect';
import type { SourceCursor } from '../gen/api';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import type { Action } from './action';

export const resetCursor = ({ name = '', queue = '' }: SourceCursor): Action => ({
  offered: mayChange('administer', queue),
  verb: 'Reset',
  title: `Reset cursor ${name} of ${queue}`,
  text: 'The source restarts at its configured position, so messages may be repeated or skipped.',
  danger: true,
  typed: name,
  line: () => command('source reset', [name], { queue }),
  async run() {
    await call('SourceService/ResetCursor', { queue, name });
    return { text: `Reset ${name}.` };
  },
});

export const deleteCursor = ({ name = '', queue = '' }: SourceCursor): Action => ({
  offered: mayChange('administer', queue),
  verb: 'Delete',
  title: `Delete cursor ${name} of ${queue}`,
  text: 'Stop the relay first. Otherwise it treats its source as new, and may repeat or skip messages.',
  danger: true,
  typed: name,
  line: () => command('source delete', [name], { queue }),
  async run() {
    await call('SourceService/DeleteCursor', { queue, name });
    return { text: `Deleted ${name}.` };
  },
});
