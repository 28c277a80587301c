import type { SqsQueue } from '../gen/api';
import { duration, size } from '../text/format';
import { Card, Copyable, Facts } from './bits';

export const SqsSettings = ({ sqs }: { sqs: SqsQueue }) => (
  <Card title="SQS settings">
    {sqs.url ? <Copyable text={sqs.url} /> : <p>The queue has no URL, because the broker's sqs.address is not set.</p>}
    <Facts
      rows={[
        ['Queue type', sqs.fifo ? 'FIFO' : 'standard'],
        ['Deduplication', sqs.fifo && (sqs.contentBasedDeduplication ? 'by content or ID' : 'by ID')],
        ['Visibility timeout', duration(sqs.visibilityTimeout)],
        ['Message retention', duration(sqs.messageRetention)],
        ['Delivery delay', duration(sqs.delay)],
        ['Receive wait time', duration(sqs.receiveWait)],
        ['Max message size', size(sqs.maxMessageBytes)],
        ['Max receives', sqs.maxReceiveCount ?? 'no limit'],
      ]}
    />
    <small>Change these settings with the SQS action SetQueueAttributes.</small>
  </Card>
);
