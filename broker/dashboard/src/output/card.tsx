import { num } from '../api/values';
import type { Task } from '../gen/api';
import { Badge, Card, Copyable, Note } from '../parts/bits';
import { FollowingText } from '../parts/following_text';
import { may } from '../state/session';
import { stripAnsi } from '../text/ansi';
import { command } from '../text/command';
import { sentence, some } from '../text/format';
import { useOutput } from './follow';

function LiveOutput({ task }: { task: Task }) {
  const { sections, truncated, restarts = 0, live, error } = useOutput(task) ?? {};
  return (
    <Card
      title="Output"
      tools={error?.away ? <Badge tone="warn">reconnecting</Badge> : live && <Badge tone="busy">live</Badge>}
    >
      {error && !error.away && <Note tone="bad">{sentence(error.message)}</Note>}
      {!sections && <p class="waiting">Loading…</p>}
      {!!sections?.length && (
        <FollowingText version={sections}>
          {sections.map(({ position, step, text }) => (
            <span key={position} class="output-section">
              {step && <b>{step}</b>}
              <samp>{stripAnsi(text)}</samp>
            </span>
          ))}
        </FollowingText>
      )}
      {restarts > 0 && <small>Obsolete output from before {some(restarts, 'restart')} is hidden.</small>}
      {truncated && <small>Only the end of the output is shown. This command prints all of it:</small>}
      <Copyable text={command('task stream', [task.taskId])} />
    </Card>
  );
}

export function Output({ task }: { task: Task }) {
  if (num(task.outputEntries) === 0) return null;
  if (may('read-payloads', task.spec?.queue)) return <LiveOutput task={task} />;
  return (
    <Card title="Output">
      <p class="muted">Viewing the output requires the read-payloads permission.</p>
    </Card>
  );
}
