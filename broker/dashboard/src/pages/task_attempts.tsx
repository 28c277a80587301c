// A task's attempts on a line of time from its enqueue to its end, and one by one.
import { useState } from 'preact/hooks';
import { enumWords } from '../api/values';
import type { Attempt, Task, TaskError } from '../gen/api';
import { Ansi } from '../parts/ansi';
import { Badge, Card, type Tone } from '../parts/bits';
import { Ago } from '../parts/time';
import { useNow } from '../state/clock';
import { stripAnsi } from '../text/ansi';
import { count, span } from '../text/format';

const attemptsShown = 5;
const tones: Record<string, Tone> = {
  running: 'busy',
  completed: 'good',
  failed: 'bad',
  lost: 'bad',
  snoozed: 'warn',
  stopped: 'warn',
};

const outcomeOf = ({ outcome }: Attempt) => enumWords(outcome, 'ATTEMPT_OUTCOME') || 'running';
const timeOf = (time: string | undefined, otherwise: number) => (time ? Date.parse(time) : otherwise);

export const Failure = ({ error: { type, message, detail } }: { error: TaskError }) => (
  <>
    <p class="failure">
      {type && <b>{stripAnsi(type)}</b>} {stripAnsi(message ?? '')}
    </p>
    {detail && (
      <details>
        <summary>Error details</summary>
        <pre tabIndex={0}>
          <Ansi text={detail} />
        </pre>
      </details>
    )}
  </>
);

function TimeLine({ task: { attempts = [], createTime, endTime } }: { task: Task }) {
  const now = useNow();
  const [start, end] = [timeOf(createTime, now), timeOf(endTime, now)];
  const place = (time: number) => Math.min(994, Math.max(0, (1000 * (time - start)) / Math.max(end - start, 1)));
  return (
    <div class="time-line">
      <svg viewBox="0 0 1000 20" preserveAspectRatio="none" role="img" aria-label="Timeline of attempts">
        <rect class="track" y="9" width="1000" height="2" />
        {attempts.map((attempt, at) => {
          const last = timeOf(attempt.endTime, end);
          const from = place(timeOf(attempt.startTime, last));
          return (
            <rect
              key={at}
              class={tones[outcomeOf(attempt)] ?? 'plain'}
              x={from}
              width={6 + place(last) - from}
              height="20"
            >
              <title>{`Attempt ${attempt.number ?? ''}: ${outcomeOf(attempt)}`}</title>
            </rect>
          );
        })}
      </svg>
      <span class="scale ends">
        <span>enqueued</span>
        <span>
          {endTime ? 'finished' : 'now'}, after {span((end - start) / 1000)}
        </span>
      </span>
    </div>
  );
}

function OneAttempt({ attempt }: { attempt: Attempt }) {
  const { number, worker, startTime, endTime, error } = attempt;
  const outcome = outcomeOf(attempt);
  return (
    <li>
      <span class="tagged">
        <b>Attempt {number}</b>
        <Badge tone={tones[outcome] ?? 'plain'}>{outcome}</Badge>
        <span class="muted">
          <Ago time={startTime ?? endTime} />
          {worker && ` on ${worker}`}
          {startTime && endTime && `, took ${span((Date.parse(endTime) - Date.parse(startTime)) / 1000)}`}
        </span>
      </span>
      {error && <Failure error={error} />}
    </li>
  );
}

export function Attempts({ task }: { task: Task }) {
  const [all, setAll] = useState(false);
  const { attempts = [] } = task;
  if (attempts.length === 0) return null;
  const shown = attempts.toReversed().slice(0, all ? undefined : attemptsShown);
  return (
    <Card title="Attempts">
      <TimeLine task={task} />
      <ol class="attempts">
        {shown.map((attempt, at) => (
          <OneAttempt key={attempts.length - at} attempt={attempt} />
        ))}
      </ol>
      {shown.length < attempts.length && (
        <button type="button" onClick={() => setAll(true)}>
          Show all {count(attempts.length)}
        </button>
      )}
    </Card>
  );
}
