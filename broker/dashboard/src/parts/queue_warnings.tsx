import type { Action } from '../actions/action';
import { call } from '../api/connect';
import type { Queue, Warning } from '../gen/api';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import { sentence } from '../text/format';
import { Actions } from './bits';
import { Ago } from './time';

function dismiss({ queue = '', code = '' }: Warning, ignore: boolean): Action {
  const verb = ignore ? 'Ignore' : 'Dismiss';
  return {
    offered: mayChange('operate', queue),
    verb,
    title: `${verb} warning ${code}`,
    text: ignore
      ? 'The behavior is intended, so this queue stops raising the warning.'
      : 'The warning returns if its cause occurs again.',
    line: () => command('queue dismiss', [queue, code], { ignore }),
    async run() {
      await call('AdminService/DismissWarning', { queue, code, ignore });
      return { text: `${ignore ? 'Ignoring' : 'Dismissed'} ${code}.` };
    },
  };
}

export function QueueWarnings({ queue: { warnings = [] } }: { queue: Queue }) {
  if (warnings.length === 0) return null;
  return (
    <section class="verdict warn" aria-label="Warnings">
      <ul class="findings">
        {warnings.map((warning) => (
          <li key={[warning.code, warning.subject].join(' ')} class="warn">
            <span>
              <code>{warning.code}</code> {sentence(warning.message ?? '')}{' '}
              {warning.time && (
                <span class="muted">
                  <Ago time={warning.time} />
                </span>
              )}
            </span>
            <Actions of={[dismiss(warning, false), dismiss(warning, true)]} />
          </li>
        ))}
      </ul>
    </section>
  );
}
