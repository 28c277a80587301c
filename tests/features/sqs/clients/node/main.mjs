// Exercises an SQS endpoint with sqs-consumer and the AWS SDK for JavaScript.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { QueueDoesNotExist, SQS } from '@aws-sdk/client-sqs';
import { Consumer } from 'sqs-consumer';

assert(process.env.AWS_ENDPOINT_URL, 'AWS_ENDPOINT_URL is not set; run this program through clients_test.py');
const sqs = new SQS();

// Runs a consumer until it has deleted `count` messages. An error event without a listener ends the process.
async function consume(count, options) {
  const consumer = Consumer.create({ sqs, visibilityTimeout: 3600, ...options });
  await new Promise((resolve) => {
    consumer.on('message_processed', () => --count === 0 && resolve());
    consumer.start();
  });
  const stopped = once(consumer, 'stopped');
  consumer.stop({ abort: true });
  await stopped;
}

async function failedMessageIsRetried() {
  const QueueName = 'node-standard';
  // The SDK needs the x-amzn-query-error header here: https://github.com/softwaremill/elasticmq/issues/1188
  await assert.rejects(sqs.getQueueUrl({ QueueName }), QueueDoesNotExist);
  const { QueueUrl } = await sqs.createQueue({ QueueName });
  const MessageBody = '<a b="c">&+% é 🐟\r\n';
  const MessageAttributes = { price: { DataType: 'Number.float', StringValue: '1.5' } };
  await sqs.sendMessage({ QueueUrl, MessageBody, MessageAttributes });
  const seen = [];
  await consume(1, {
    queueUrl: QueueUrl,
    terminateVisibilityTimeout: true,
    messageAttributeNames: ['All'],
    messageSystemAttributeNames: ['ApproximateReceiveCount'],
    async handleMessage(message) {
      if (seen.push(message) === 1) throw new Error('planned failure');
      return message;
    },
  });
  const counts = seen.map((message) => message.Attributes.ApproximateReceiveCount);
  assert.deepEqual(counts, ['1', '2']);
  assert.equal(seen[1].Body, MessageBody);
  assert.deepEqual(seen[1].MessageAttributes, MessageAttributes);
}

async function batchesKeepTheirOrder() {
  const Attributes = { FifoQueue: 'true', ContentBasedDeduplication: 'true' };
  const { QueueUrl } = await sqs.createQueue({ QueueName: 'node-ordered.fifo', Attributes });
  const bodies = Array.from({ length: 25 }, (_, i) => String(i));
  const seen = [];
  const consumed = consume(bodies.length, {
    queueUrl: QueueUrl,
    batchSize: 10,
    suppressFifoWarning: true,
    async handleMessageBatch(messages) {
      seen.push(...messages.map((message) => message.Body));
      return messages;
    },
  });
  for (let i = 0; i < bodies.length; i += 5) {
    const Entries = bodies.slice(i, i + 5).map((Id) => ({ Id, MessageBody: Id, MessageGroupId: 'group' }));
    assert.equal((await sqs.sendMessageBatch({ QueueUrl, Entries })).Successful.length, 5);
  }
  await consumed;
  assert.deepEqual(seen, bodies);
}

await failedMessageIsRetried();
await batchesKeepTheirOrder();
sqs.destroy();
console.log('passed');
