import { call } from '../api/connect';
import type { Source, SourceCursor } from '../gen/api';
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

export const deleteCursor = ({ name = '', queue = '' }: SourceCursor, withSource: boolean): Action => ({
  offered: mayChange('administer', queue),
  verb: 'Delete',
  title: `Delete cursor ${name} of ${queue}`,
  text: 'Stop the relay first. Otherwise it treats its source as new, and may repeat or skip messages.',
  danger: true,
  typed: name,
  line: () => command('source delete', [name], { queue }),
  async run() {
    await call('SourceService/DeleteCursor', { queue, name });
    if (withSource) await call('SourceService/DeleteSource', { queue, name });
    return { text: `Deleted ${name}.` };
  },
});

export const acknowledgeGaps = ({ name = '', queue = '', gaps = [] }: Source): Action => ({
  offered: gaps.length > 0 && mayChange('administer', queue),
  verb: 'Acknowledge',
  title: `Acknowledge the gaps of ${name}`,
  text: 'The gaps are no longer reported. This does not recover missing messages.',
  line: () => command('source ack', [name], { queue }),
  async run() {
    await call('SourceService/AcknowledgeGaps', { queue, name, lastNumber: gaps.at(-1)?.number ?? '0' });
    return { text: `Acknowledged the gaps of ${name}.` };
  },
});

/** A source with its own cursor is deleted with that cursor. */
export const deleteSource = ({ name = '', queue = '' }: Source, hasCursor: boolean): Action => ({
  offered: !hasCursor && mayChange('administer', queue),
  verb: 'Delete',
  title: `Delete source ${name}`,
  text: 'The source is no longer monitored. A relay that is still running registers it again.',
  danger: true,
  typed: name,
  line: () => command('source delete', [name], { queue }),
  async run() {
    await call('SourceService/DeleteSource', { queue, name });
    return { text: `Deleted ${name}.` };
  },
});
