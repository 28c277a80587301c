import { matchingAction } from '../actions/bulk';
import { num } from '../api/values';
import { DeadLetterQueues } from '../dead_letter/cards';
import { ErrorGroups, type Population } from '../error_groups/card';
import type { Queue, TaskFilter } from '../gen/api';
import { Actions, Empty, Heading } from '../parts/bits';
import { go, href, route } from '../state/route';
import type { Status } from '../state/status';
import { count } from '../text/format';

const deadIn = (queue: string | undefined): TaskFilter => ({ queue, states: ['TASK_STATE_DEAD'] });

/** The smallest come first, so that one flood does not hide the errors of other queues. */
function tasksOf(
  queues: Queue[],
  stat: 'dead' | 'retryable' | 'deadLettered',
  filterOf: (queue: string) => TaskFilter,
) {
  const filled = queues
    .filter(({ stats }) => stats?.[stat])
    .sort((a, b) => num(a.stats?.[stat]) - num(b.stats?.[stat]));
  return {
    filters: filled.map(({ name = '' }) => filterOf(name)),
    total: filled.reduce((sum, { stats }) => sum + num(stats?.[stat]), 0),
  };
}

export function Dead({ status }: { status: Status }) {
  const { queue = '', group, kind = 'dead' } = route.value.params;
  const chosen = status.queues.filter(({ name }) => !queue || name === queue);
  const offered = status.queues.filter(({ name, stats }) => stats?.dead ?? stats?.retryable ?? name === queue);
  const deadLetterQueues = status.queues.filter(
    ({ name, stats, deadLetterSources = [] }) =>
      stats?.deadLettered && ['', name, ...deadLetterSources].includes(queue),
  );
  const { filters, total } = tasksOf(chosen, 'dead', deadIn);
  const dead: Population = {
    kind: 'dead',
    title: 'Dead tasks by error',
    // For a queue that is missing or not readable, the broker's error says so.
    filters: queue ? [deadIn(queue)] : filters,
    total,
    verbs: ['retry', 'delete'],
    empty: (
      <Empty title={deadLetterQueues.length > 0 ? 'No other dead tasks' : 'No dead tasks'}>
        A task is dead if it has exhausted its retries, was rejected or has expired.
      </Empty>
    ),
  };
  const deadLettered: Population = {
    kind: 'dead-lettered',
    title: 'Dead-lettered tasks by error',
    ...tasksOf(deadLetterQueues, 'deadLettered', (name) => ({
      queue: name,
      states: ['TASK_STATE_SCHEDULED', 'TASK_STATE_AVAILABLE', 'TASK_STATE_RETRYABLE'],
      deadLetterSource: queue && queue !== name ? queue : '*',
    })),
    verbs: ['move', 'delete'],
  };
  const retrying: Population = {
    kind: 'retrying',
    title: 'Retrying tasks by error',
    ...tasksOf(chosen, 'retryable', (name) => ({ queue: name, states: ['TASK_STATE_RETRYABLE'] })),
    includes: ({ lastError, deadLetterSource }) => !!lastError && !deadLetterSource,
    verbs: ['retry', 'cancel'],
  };
  if (group) {
    const population = [deadLettered, retrying].find((one) => one.kind === kind) ?? dead;
    return (
      <>
        <Heading title="Error group" above={{ href: href('dead', '', { queue }), text: 'Dead tasks' }} />
        <ErrorGroups key={population.kind} of={population} queue={queue} groupKey={group} />
      </>
    );
  }
  return (
    <>
      <Heading title="Dead tasks">
        <select
          aria-label="Queue"
          value={queue}
          onChange={(event) => go(href('dead', '', { queue: event.currentTarget.value }))}
        >
          <option value="">All queues</option>
          {offered.map(({ name, stats }) => (
            <option key={name} value={name}>
              {name} ({count(stats?.dead)})
            </option>
          ))}
        </select>
        {total > 0 && <Actions of={dead.verbs.map((verb) => matchingAction(verb, deadIn(queue), chosen))} />}
      </Heading>
      {deadLetterQueues.length > 0 && <DeadLetterQueues queues={deadLetterQueues} selected={queue} />}
      {[deadLettered, dead, retrying].map((population) => (
        <ErrorGroups key={population.kind} of={population} queue={queue} />
      ))}
    </>
  );
}
