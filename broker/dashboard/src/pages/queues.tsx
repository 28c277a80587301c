import { Choice, Empty, Heading } from '../parts/bits';
import { NoQueues, QueueTable } from '../parts/queue_table';
import { Quotas } from '../parts/quotas';
import { found, Search } from '../parts/search';
import { route, setParams } from '../state/route';
import { session } from '../state/session';
import type { Status } from '../state/status';

export function Queues({ status: { queues } }: { status: Status }) {
  const { troubled = '' } = route.value.params;
  const shown = found(queues, ({ name }) => [name]).filter((queue) => !troubled || queue.findings);
  return (
    <>
      <Heading title="Queues">
        <Search label="Search queues" />
        <Choice
          label="Queue filter"
          options={[
            ['', 'All'],
            ['yes', 'With findings'],
          ]}
          value={troubled}
          onChoose={(troubled) => setParams({ troubled })}
        />
      </Heading>
      <div class="card">
        {queues.length === 0 ? (
          <NoQueues />
        ) : shown.length > 0 ? (
          <QueueTable queues={shown} />
        ) : (
          <Empty title="No matching queues" />
        )}
      </div>
      {session.value.data?.accessControlled && <Quotas />}
    </>
  );
}
