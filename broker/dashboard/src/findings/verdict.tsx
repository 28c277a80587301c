import { useState } from 'preact/hooks';
import { Ago } from '../parts/time';
import { href } from '../state/route';
import { status, type Status } from '../state/status';
import { count, some } from '../text/format';
import { FindingList } from './list';

const shownAtFirst = 10;

export function Verdict({ of: { findings, problemCount, noticeCount, queues, workers } }: { of: Status }) {
  const { error, overdue, time } = status.value;
  const [expanded, setExpanded] = useState(false);
  // Without a response, "All systems healthy" would be a guess.
  if (error ?? overdue) {
    return (
      <section class="verdict plain" aria-label="Health">
        <h2>Broker status unknown</h2>
        <p>
          The broker last responded <Ago time={time} />.
        </p>
      </section>
    );
  }
  const shown = expanded ? findings : findings.slice(0, shownAtFirst);
  const omitted = problemCount + noticeCount - shown.length;
  const problems = `${some(problemCount, 'problem')} ${problemCount === 1 ? 'needs' : 'need'} attention`;
  return (
    <section class={`verdict ${problemCount > 0 ? 'bad' : 'good'}`} aria-label="Health">
      <h2>{problemCount > 0 ? problems : 'All systems healthy'}</h2>
      {problemCount === 0 && (
        <p>
          {some(queues.length, 'queue')}, {some(workers.length, 'worker')}
          {noticeCount > 0 && `, ${some(noticeCount, 'notice')}`}.
        </p>
      )}
      {shown.length > 0 && <FindingList findings={shown} withSubject />}
      {shown.length < findings.length ? (
        <p>
          <button type="button" onClick={() => setExpanded(true)}>
            Show {count(findings.length - shown.length)} more
          </button>
        </p>
      ) : (
        omitted > 0 && (
          <p>
            And {count(omitted)} more: <a href={href('queues', '', { troubled: 'yes' })}>view queues</a>.
          </p>
        )
      )}
    </section>
  );
}
