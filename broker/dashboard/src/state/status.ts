// The broker, its queues and its workers: one poll that all pages share.
import { call } from '../api/connect';
import { allPages, allQueues } from '../api/lists';
import type { BrokerStatus, Finding, Queue, QueueStats, SqsQueue, Worker } from '../gen/api';
import { byName } from '../text/format';
import { setBrokerTime } from './clock';
import { Loader, type Turn } from './load';

export interface Status {
  broker: BrokerStatus;
  totals: QueueStats;
  /** Problems come first. The counts include findings that did not fit into the response. */
  findings: Finding[];
  problemCount: number;
  noticeCount: number;
  /** In the order of their names, as the workers. */
  queues: Queue[];
  workers: Worker[];
}

/** Present for an SQS queue whose consumers all poll, so that backoff and run timeouts do not apply. */
export const sqsOnlySettings = ({ queues, workers }: Status, queue = ''): SqsQueue | undefined =>
  workers.some((worker) => !worker.pull && worker.queues?.includes(queue))
    ? undefined
    : queues.find(({ name }) => name === queue)?.sqs;

const inOneAnswer = 1000;

async function load({ signal, fresh }: Turn<Status>): Promise<Status> {
  // With maxAge, all open pages share one look at the core.
  const answer = await call(
    'AdminService/GetStatus',
    { maxQueues: inOneAnswer, maxWorkers: inOneAnswer, maxAge: fresh ? undefined : '1s' },
    signal,
  );
  const { broker = {}, totals = {}, findings = [], problemCount = 0, noticeCount = 0 } = answer;
  let { queues = [], workers = [] } = answer;
  if (broker.time) setBrokerTime(Date.parse(broker.time));
  if ((answer.queueCount ?? 0) > inOneAnswer) queues = await allQueues(signal);
  if ((answer.workerCount ?? 0) > inOneAnswer) {
    workers = await allPages(async (pageToken) => {
      const page = await call('AdminService/ListWorkers', { pageSize: inOneAnswer, pageToken }, signal);
      return [page.workers, page.nextPageToken];
    });
  }
  return {
    broker,
    totals,
    findings,
    problemCount,
    noticeCount,
    queues: queues.sort(byName),
    workers: workers.sort(byName),
  };
}

export const status = new Loader<Status>({
  load,
  // Lists beyond one answer cost more, so they are asked for less often.
  every: ({ queues, workers }) => (Math.max(queues.length, workers.length) > inOneAnswer ? 10_000 : 2000),
});
