import { num, seconds, waitingOf } from '../api/values';
import type { BrokerStatus, Cluster, Queue } from '../gen/api';
import { Card, Facts, Heading } from '../parts/bits';
import { ClusterHealth } from '../parts/cluster_health';
import { Charts, Counts } from '../parts/figures';
import { NoQueues, QueueTable } from '../parts/queue_table';
import { Ago } from '../parts/time';
import { troublesOf, workerTrouble, type Level } from '../rules/troubles';
import { href, queueHref } from '../state/route';
import { status, type Status } from '../state/status';
import { count, duration, sentence, size, some } from '../text/format';

interface Finding {
  level: Level;
  subject: string;
  href?: string;
  text: string;
}

const findingsShown = 10;
const queuesShown = 8;

function queueFinding(queue: Queue): Finding[] {
  const troubles = troublesOf(queue);
  const [worst] = troubles;
  if (!worst) return [];
  const { name = '' } = queue;
  const address = worst.kind === 'dead' ? href('dead', '', { queue: name }) : queueHref(name);
  const told = troubles.slice(0, 4).map(({ text }) => sentence(text));
  if (troubles.length > told.length) told.push(`And ${count(troubles.length - told.length)} more.`);
  return [{ level: worst.level, subject: name, href: address, text: told.join(' ') }];
}

function circuitFinding({ openCircuits }: BrokerStatus): Finding[] {
  if (!openCircuits) return [];
  const text = `${some(num(openCircuits), 'circuit')} opened after repeated failures.`;
  return [{ level: 'warn', subject: 'Circuit breakers', href: href('throttles'), text }];
}

function brokerFinding(level: Level, line: string): Finding {
  const [, queue, message] = /^(?:partition \d+: )?queue (\S+): (.*) \[warning \S+\]$/s.exec(line) ?? [];
  if (queue && message) return { level, subject: queue, href: queueHref(queue), text: sentence(message) };
  const text = sentence(line);
  if (/^(partition 0: )?source /.test(line)) return { level, subject: 'Sources', href: href('sources'), text };
  return { level, subject: 'Broker', text };
}

function findingsOf({ broker, queues, workers }: Status): Finding[] {
  const findings = [
    ...(broker.problems ?? []).map((line) => brokerFinding('bad', line)),
    ...circuitFinding(broker),
    ...queues.toSorted((a, b) => seconds(b.stats?.oldestAge) - seconds(a.stats?.oldestAge)).flatMap(queueFinding),
    ...workers.flatMap((worker): Finding[] => {
      const [text, subject] = [workerTrouble(worker), worker.name ?? ''];
      return text
        ? [{ level: 'warn', subject, href: href('workers', '', { find: subject }), text: sentence(text) }]
        : [];
    }),
    ...(broker.notices ?? []).map((line) => brokerFinding('warn', line)),
  ];
  return findings.toSorted((a, b) => Number(b.level === 'bad') - Number(a.level === 'bad'));
}

function Verdict({ of }: { of: Status }) {
  const { error, overdue, time } = status.value;
  // Without an answer, "All systems healthy" would be a guess.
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
  const findings = findingsOf(of);
  const level = findings[0]?.level ?? 'good';
  const things = `${some(findings.length, 'issue')} ${findings.length === 1 ? 'needs' : 'need'}`;
  return (
    <section class={`verdict ${level}`} aria-label="Health">
      <h2>{level === 'good' ? 'All systems healthy' : `${things} attention`}</h2>
      {findings.length === 0 ? (
        <p>
          {some(of.queues.length, 'queue')}, {some(of.workers.length, 'worker')}. Nothing is late, failing, paused or
          dead.
        </p>
      ) : (
        <ul class="findings">
          {findings.slice(0, findingsShown).map(({ level, subject, href, text }, at) => (
            <li key={at} class={level}>
              {href ? <a href={href}>{subject}</a> : <b>{subject}</b>}
              <span>{text}</span>
            </li>
          ))}
        </ul>
      )}
      {findings.length > findingsShown && (
        <p>
          And {count(findings.length - findingsShown)} more:{' '}
          <a href={href('queues', '', { troubled: 'yes' })}>view queues</a>.
        </p>
      )}
    </section>
  );
}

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
