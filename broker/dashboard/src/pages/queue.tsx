import { deleteQueue, drainQueue, enqueue, pauseQueue, purgeQueue, resumeQueue } from '../actions/queue';
import { changeSettings } from '../actions/queue_settings';
import { enumWords, num, seconds, stateOf, waitingOf } from '../api/values';
import { DeadLetterSources } from '../dead_letter/cards';
import { redriveQueue } from '../dead_letter/redrive';
import { QueueFindings, QueuePauses } from '../findings/queue';
import type { Queue } from '../gen/api';
import { Actions, Bar, Card, Empty, Facts, Heading } from '../parts/bits';
import { QueueCache } from '../parts/cache';
import { Charts, Counts } from '../parts/figures';
import { QueueBadges } from '../parts/queue_table';
import { SqsSettings } from '../parts/sqs_settings';
import { When } from '../parts/time';
import { WorkerTable } from '../parts/worker_table';
import { href, queueHref, tasksHref } from '../state/route';
import { sqsOnlySettings, type Status } from '../state/status';
import { count, duration, estimate, size, span, storedSize } from '../text/format';
import { Groups } from './queue_groups';
import { Lanes } from './queue_lanes';

function Settings({ queue, sqsOnly }: { queue: Queue; sqsOnly: boolean }) {
  const { settings = {} } = queue;
  const { retryPolicy: retry = {}, groupWeights = {}, events } = settings;
  const limits = [
    settings.maxWaiting && `${count(settings.maxWaiting)} tasks`,
    settings.maxWaitingBytes && size(settings.maxWaitingBytes),
  ].filter(Boolean);
  const overflow = enumWords(settings.overflowPolicy, 'OVERFLOW_POLICY') || 'reject';
  const backoff = enumWords(retry.backoff, 'BACKOFF') || 'exponential';
  const target = settings.deadLetterQueue;
  const weights = Object.entries(groupWeights).map((pair) => pair.join('='));
  return (
    <Card title="Settings" tools={<Actions of={[changeSettings(queue, sqsOnly)]} />}>
      <Facts
        rows={[
          ['Max attempts', !sqsOnly && retry.maxAttempts],
          ['Max crashes', !sqsOnly && settings.maxCrashes],
          ['Dead-letter queue', target && <a href={queueHref(target)}>{target}</a>],
          ['Event queue', events?.queue && <a href={queueHref(events.queue)}>{events.queue}</a>],
          ['Event states', events?.states?.map(stateOf).join(', ')],
          ['Results in events', events && (events.includeResult ? 'yes' : 'no')],
          [
            'Backoff',
            !sqsOnly && `${backoff}, from ${duration(retry.initialBackoff)} to ${duration(retry.maxBackoff)}`,
          ],
          ['Run timeout', !sqsOnly && duration(settings.runTimeout)],
          ['Max waiting', limits.length > 0 ? `${limits.join(', ')}; then ${overflow}` : 'no limit'],
          ['Late threshold', seconds(settings.lateThreshold) > 0 ? span(seconds(settings.lateThreshold)) : 'off'],
          ['Result retention', duration(settings.resultRetention)],
          ['Cancelled retention', settings.cancelledRetention && duration(settings.cancelledRetention)],
          ['Dead retention', duration(settings.deadRetention)],
          ['Max retention', settings.maxRetention ? duration(settings.maxRetention) : 'no limit'],
          ['Max stored bytes', settings.maxStoredBytes ? size(settings.maxStoredBytes) : 'no limit'],
          ['Dead key policy', enumWords(settings.deadKeyPolicy, 'DEAD_KEY_POLICY')],
          ['Keep input', settings.keepInput ? 'yes' : 'no'],
          ['Durability', enumWords(settings.durability, 'DURABILITY')],
          ['Group weights', weights.sort().join(', ')],
        ]}
      />
    </Card>
  );
}

function Totals({ queue: { name, createTime, stats = {}, settings } }: { queue: Queue }) {
  const limit = num(settings?.maxStoredBytes);
  const stored = limit ? (
    <>
      {storedSize(stats)} of {size(limit)}
      <Bar value={num(stats.storedBytes)} max={limit} label="Storage limit used" />
    </>
  ) : (
    storedSize(stats)
  );
  const drained = stats.drainedIn ? estimate(stats.drainedIn) : 'unknown';
  return (
    <Card title="Totals" tools={<a href={tasksHref({ queue: name })}>View tasks</a>}>
      <Facts
        rows={[
          ['Time to drain', num(stats.available) > 0 && drained],
          ['Stored', stored],
          ['Enqueued', count(stats.enqueuedTotal)],
          ['Completed', count(stats.completedTotal)],
          ['Failed attempts', count(stats.failedTotal)],
          ['Cancelled', count(stats.cancelledTotal)],
          ['Became dead', count(stats.deadTotal)],
          ['Created', createTime && <When time={createTime} />],
        ]}
      />
    </Card>
  );
}

export function OneQueue({ name, status }: { name: string; status: Status }) {
  const queue = status.queues.find((queue) => queue.name === name);
  const above = { href: href('queues'), text: 'Queues' };
  if (!queue) {
    return (
      <>
        <Heading title={name} above={above} />
        <div class="card">
          <Empty title="Queue not found">The queue does not exist, or you do not have permission to read it.</Empty>
        </div>
      </>
    );
  }
  const { stats = {} } = queue;
  const workers = status.workers.filter((worker) => worker.queues?.includes(name));
  const sqsOnly = !!sqsOnlySettings(status, name);
  return (
    <>
      <Heading title={name} above={above} badges={<QueueBadges queue={queue} />}>
        <Actions main of={[resumeQueue(queue), ...(stats.deadLettered ? [redriveQueue(name)] : [])]} />
        <Actions of={[enqueue(queue), pauseQueue(queue), drainQueue(queue), purgeQueue(queue), deleteQueue(queue)]} />
      </Heading>
      <QueueFindings queue={queue} />
      <QueuePauses queue={queue} />
      {queue.deadLetterSources && <DeadLetterSources queue={queue} />}
      <Counts queue={name} stats={stats} />
      <Charts queue={name} stats={stats} />
      {num(stats.available) > 0 && <Groups queue={name} />}
      <Lanes queue={queue} workers={workers.length} waiting={waitingOf(stats) > 0} />
      {(!sqsOnly || workers.length > 0) && (
        <Card title="Workers">
          {workers.length > 0 ? (
            <WorkerTable workers={workers} />
          ) : (
            <p class="muted">No worker is subscribed to this queue.</p>
          )}
        </Card>
      )}
      <div class="columns">
        <div class="stack">
          {queue.sqs && <SqsSettings sqs={queue.sqs} />}
          <Settings queue={queue} sqsOnly={sqsOnly} />
        </div>
        <div class="stack">
          <Totals queue={queue} />
          {stats.cache && <QueueCache queue={name} stats={stats.cache} />}
        </div>
      </div>
    </>
  );
}
