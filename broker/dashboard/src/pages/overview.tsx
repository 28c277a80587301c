import { seconds, waitingOf } from '../api/values';
import { Verdict } from '../findings/verdict';
import type { BrokerStatus, Cluster } from '../gen/api';
import { Card, Facts, Heading } from '../parts/bits';
import { ClusterHealth } from '../parts/cluster_health';
import { Charts, Counts } from '../parts/figures';
import { NoQueues, QueueTable } from '../parts/queue_table';
import { href } from '../state/route';
import type { Status } from '../state/status';
import { count, duration, size, some } from '../text/format';

const queuesShown = 8;

function rolesOf({ brokers = [] }: Cluster): string {
  const word = (role = '') => role.replace('ROLE_', '').replace('AWAY', 'IS DOWN').toLowerCase();
  return brokers
    .map(({ name = '', role, corrupt }) => `${name} ${word(role)}${corrupt ? ' (corrupt)' : ''}`)
    .join(', ');
}

function Roles({ cluster }: { cluster: Cluster }) {
  const { partitions = [] } = cluster;
  if (partitions.length === 0) return <>{rolesOf(cluster)}</>;
  return (
    <>
      {partitions.map((one, number) => (
        <div key={number}>
          Partition {number} ({one.queues?.join(' ') ?? 'all other queues'}): {rolesOf(one)}
        </div>
      ))}
    </>
  );
}

function Broker({ broker }: { broker: BrokerStatus }) {
  const watermark = broker.diskWatermarkBytes ? `; enqueues stop below ${size(broker.diskWatermarkBytes)}` : '';
  const commits = `p50 ${duration(broker.commitLatencyP50)}, p99 ${duration(broker.commitLatencyP99)}`;
  const { throttlesWaiting, bulkJobsRunning } = broker;
  return (
    <Card title="Broker">
      <div class="columns">
        <Facts
          rows={[
            ['Version', broker.version],
            ['Cluster', broker.cluster && <Roles cluster={broker.cluster} />],
            ['Uptime', duration(broker.uptime)],
            ['Memory', broker.memoryBytes && size(broker.memoryBytes)],
            ['Commit latency', seconds(broker.commitLatencyP50) > 0 && commits],
          ]}
        />
        <Facts
          rows={[
            ['Data', broker.dataDir && `${size(broker.dataBytes)} in ${broker.dataDir}`],
            ['Free disk', broker.diskFreeBytes && size(broker.diskFreeBytes) + watermark],
            ['Throttling', throttlesWaiting && <a href={href('throttles')}>{some(throttlesWaiting, 'throttle')}</a>],
            ['Running', bulkJobsRunning && <a href={href('bulk')}>{some(bulkJobsRunning, 'bulk job')}</a>],
          ]}
        />
      </div>
    </Card>
  );
}

export function Overview({ status }: { status: Status }) {
  const { queues, totals } = status;
  // They are chosen by their backlog and shown by name, so that rows do not trade places with each update.
  const fullest = new Set(queues.toSorted((a, b) => waitingOf(b.stats) - waitingOf(a.stats)).slice(0, queuesShown));
  const all = queues.length > queuesShown && <a href={href('queues')}>All {count(queues.length)} queues</a>;
  return (
    <>
      <Heading title="Overview" />
      <Verdict of={status} />
      <Counts stats={totals} />
      <Charts stats={totals} />
      <Card title={all ? 'Largest backlogs' : 'Queues'} tools={all}>
        {queues.length > 0 ? <QueueTable queues={queues.filter((queue) => fullest.has(queue))} /> : <NoQueues />}
      </Card>
      <Broker broker={status.broker} />
      {status.broker.cluster && <ClusterHealth cluster={status.broker.cluster} />}
    </>
  );
}
