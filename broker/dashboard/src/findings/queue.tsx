import { resumeQueue } from '../actions/queue';
import type { Queue, QueuePause } from '../gen/api';
import { Actions, Card } from '../parts/bits';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { partOf } from '../text/pause';
import { toneOf } from './finding';
import { FindingList } from './list';

export function QueueFindings({ queue: { findings = [] } }: { queue: Queue }) {
  if (!findings[0]) return null;
  return (
    <section class={`verdict ${toneOf(findings[0])}`} aria-label="Issues">
      <FindingList findings={findings} />
    </section>
  );
}

/** The pauses and cooldowns that the queue's own Resume button does not describe. */
export function QueuePauses({ queue }: { queue: Queue }) {
  const pauses = (queue.pauses ?? []).filter((pause) => pause.cooled ?? pause.endTime ?? partOf(pause));
  if (pauses.length === 0) return null;
  const columns: Column<QueuePause>[] = [
    { title: 'Applies to', kind: 'text', cell: (pause) => partOf(pause) ?? 'the entire queue' },
    { title: 'Reason', cell: ({ cooled }) => (cooled ? 'A handler requested a cooldown' : 'Paused') },
    { title: 'Resumes', cell: ({ endTime }) => (endTime ? <Ago time={endTime} /> : 'manually') },
    {
      title: 'Actions',
      kind: 'buttons',
      cell: (pause) => (pause.cooled ?? partOf(pause)) && <Actions of={[resumeQueue(queue, pause)]} />,
    },
  ];
  return (
    <Card title="Pauses">
      <Table label="Pauses" columns={columns} rows={pauses} id={(pause) => [partOf(pause), pause.cooled].join()} />
    </Card>
  );
}
