import { Empty, Heading } from '../parts/bits';
import { found, Search } from '../parts/search';
import { WorkerTable } from '../parts/worker_table';
import type { Status } from '../state/status';

export function Workers({ status: { workers } }: { status: Status }) {
  const shown = found(workers, ({ name, host, queues = [], types = [] }) => [name, host, ...queues, ...types]);
  return (
    <>
      <Heading title="Workers">
        <Search label="Search workers" />
      </Heading>
      <div class="card">
        {workers.length === 0 ? (
          <Empty title="No worker is connected" line="penstock-worker --config worker.yaml">
            Tasks wait until a worker subscribes to their queue and handles their type.
          </Empty>
        ) : shown.length > 0 ? (
          <WorkerTable workers={shown} />
        ) : (
          <Empty title="No matching workers" />
        )}
      </div>
    </>
  );
}
