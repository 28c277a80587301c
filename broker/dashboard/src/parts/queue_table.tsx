import { num, seconds } from '../api/values';
import { toneOf } from '../findings/finding';
import type { Queue, QueueStats } from '../gen/api';
import { href, queueHref, tasksHref } from '../state/route';
import { duration, rateFormatFor, storedSize } from '../text/format';
import { Badge, Count, Empty, type Tone } from './bits';
import { Table, type Column } from './table';

// Smaller figures are shown as 0.
const negligible = 0.005;

export function QueueBadges({ queue }: { queue: Queue }) {
  const badges = new Map<string, Tone>();
  if (queue.sqs) badges.set('SQS', 'plain');
  if (queue.deadLetterSources) badges.set('dead-letter queue', 'plain');
  for (const finding of queue.findings ?? []) {
    const { code = '' } = finding;
    // Dead tasks have their own figure next to these badges.
    if (code !== 'dead-tasks' && !badges.has(code)) badges.set(code, toneOf(finding));
  }
  return [...badges].map(([text, tone]) => (
    <Badge key={text} tone={tone}>
      {text}
    </Badge>
  ));
}

function figure(title: string, order: (stats: QueueStats) => number, cell: Column<Queue>['cell']): Column<Queue> {
  return {
    title,
    kind: 'number',
    order: ({ stats = {} }) => order(stats),
    cell: (queue) => (order(queue.stats ?? {}) < negligible ? <span class="zero">0</span> : cell(queue)),
  };
}

const columnsWith = (rate: (perSecond?: number) => string): Column<Queue>[] => [
  {
    title: 'Queue',
    kind: 'text',
    order: ({ name = '' }) => name,
    cell: (queue) => (
      <span class="tagged">
        <a href={queueHref(queue.name)}>{queue.name}</a>
        <QueueBadges queue={queue} />
      </span>
    ),
  },
  ...(['available', 'running', 'blocked', 'scheduled', 'retryable', 'dead'] as const).map((state) =>
    figure(
      state.charAt(0).toUpperCase() + state.slice(1),
      (stats) => num(stats[state]),
      ({ name: queue, stats }) => (
        <Count
          value={stats?.[state]}
          href={state === 'dead' ? href('dead', '', { queue }) : tasksHref({ queue, state })}
          bad={state === 'dead'}
        />
      ),
    ),
  ),
  figure(
    'Oldest',
    (stats) => seconds(stats.oldestAge),
    ({ stats }) => duration(stats?.oldestAge),
  ),
  figure(
    'Enqueued',
    (stats) => stats.enqueueRate ?? 0,
    ({ stats }) => rate(stats?.enqueueRate),
  ),
  figure(
    'Finished',
    (stats) => stats.finishRate ?? 0,
    ({ stats }) => rate(stats?.finishRate),
  ),
  figure(
    'Stored',
    (stats) => num(stats.storedBytes) || Number(!!stats.storedBytesIncomplete),
    ({ stats }) => storedSize(stats),
  ),
];

export function QueueTable({ queues }: { queues: Queue[] }) {
  const rates = queues.flatMap(({ stats }) => [stats?.enqueueRate ?? 0, stats?.finishRate ?? 0]);
  const columns = columnsWith(rateFormatFor(rates.filter((value) => value >= negligible)));
  const shown = columns.filter(({ title }) => title !== 'Blocked' || queues.some(({ stats }) => stats?.blocked));
  return <Table label="Queues" columns={shown} rows={queues} id={(queue) => queue.name} />;
}

export const NoQueues = () => (
  <Empty title="No queues yet" line={`penstock enqueue mail mail.send '{"to": "ann"}'`}>
    A queue is created when its first task is enqueued.
  </Empty>
);
