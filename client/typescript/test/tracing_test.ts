// The trace of an enqueue goes on in the handler.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { context, propagation, SpanKind, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from '@opentelemetry/core';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { Client, Snooze, Worker, Workflow } from '../src/index';
import { TestBroker, waitForStep } from '../src/testing';
import { after, before } from './file_hooks';

const exporter = new InMemorySpanExporter();
let broker: TestBroker;

before(async () => {
  broker = await TestBroker.start();
});
after(() => broker.close());

/** Later calls have no effect. */
function setUpTracing(): void {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(
    new CompositePropagator({ propagators: [new W3CBaggagePropagator(), new W3CTraceContextPropagator()] }),
  );
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
}

test('without a tracer tasks have no headers of ours', async () => {
  await using client = new Client({ endpoint: broker.endpoint });
  const { id } = await client.enqueue('mail', 'a');
  assert.deepEqual((await client.get(id)).spec.headers, {});
});

test('a trace goes from the enqueue to the handler, and on to what that enqueues', async () => {
  setUpTracing();
  const worker = new Worker({ endpoint: broker.endpoint, queues: ['traced'], log: () => undefined });
  const inHandler: (string | undefined)[] = [];
  worker.handle('first', async (_, task) => {
    await Promise.resolve();
    inHandler.push(trace.getActiveSpan()?.spanContext().traceId);
    task.enqueue('traced', 'second');
  });
  const second = new Promise((resolve) => {
    worker.handle('second', () => {
      resolve(undefined);
      throw new Error('it fails');
    });
  });
  worker.start();
  await using client = new Client({ endpoint: broker.endpoint });
  const task = await trace.getTracer('test').startActiveSpan('request', async (span) => {
    try {
      return await client.enqueue('traced', 'first');
    } finally {
      span.end();
    }
  });
  await task.result();
  await second;
  await worker.stop();

  const spans = exporter.getFinishedSpans();
  const [request, enqueue, first, failed] = ['request', 'enqueue traced', 'process traced', 'process traced'].map(
    (name, i) => spans.filter((span) => span.name === name)[i === 3 ? 1 : 0]!,
  );
  assert.equal(enqueue!.parentSpanContext!.spanId, request!.spanContext().spanId);
  assert.equal(first!.parentSpanContext!.spanId, enqueue!.spanContext().spanId);
  assert.equal(failed!.parentSpanContext!.spanId, first!.spanContext().spanId);
  assert.deepEqual([enqueue!.kind, first!.kind], [SpanKind.PRODUCER, SpanKind.CONSUMER]);
  assert.equal(enqueue!.attributes['messaging.message.id'], task.id);
  assert.equal(first!.attributes['messaging.destination.name'], 'traced');
  assert.equal(failed!.status.message, 'it fails');
  assert.deepEqual(inHandler, [request!.spanContext().traceId]);
});

test('baggage reaches the handler, and fails an enqueue where it does not fit', async () => {
  setUpTracing();
  await using client = new Client({ endpoint: broker.endpoint });
  await using worker = new Worker({ endpoint: broker.endpoint, queues: ['baggage'] });
  const large = { headers: { large: 'x'.repeat(6000) }, maxAttempts: 1 };
  worker.handle('read', (_, task) => {
    assert.throws(() => task.enqueue('elsewhere', 'next', 1, large), /baggage/);
    return [propagation.getActiveBaggage()?.getEntry('a')?.value.length ?? 0, 'traceparent' in task.headers];
  });
  worker.start();
  const baggage = propagation.createBaggage({ a: { value: 'x'.repeat(4000) } });
  await context.with(propagation.setBaggage(context.active(), baggage), async () => {
    assert.deepEqual(await (await client.enqueue('baggage', 'read', 1, { maxAttempts: 1 })).result(), [4000, true]);
    await assert.rejects(client.enqueue('baggage', 'read', 1, large), { field: 'headers', message: /baggage/ });
  });
});

test('a snooze is not an error, and a batch has one span that is linked to each task', async () => {
  setUpTracing();
  await using client = new Client({ endpoint: broker.endpoint });
  await using worker = new Worker({ endpoint: broker.endpoint, queues: ['snooze', 'rows'] });
  let runs = 0;
  worker.handle('snooze', () => ++runs > 1 || Promise.reject(new Snooze(0)));
  worker.handleBatch('rows', (rows) => rows.map(() => 1), { maxSize: 2, maxWait: '10s' }).start();
  await Promise.all(['snooze', 'rows', 'rows'].map(async (name) => (await client.enqueue(name, name)).result()));
  const spans = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name);
  assert.deepEqual(
    spans('process snooze').map(({ status }) => status.code),
    [0, 0],
  );
  assert.deepEqual(
    spans('process rows').map(({ links }) => links.map((link) => link.context.spanId)),
    [spans('enqueue rows').map((span) => span.spanContext().spanId)],
  );
});

test('a workflow stays in one trace, and a suspension ends its span without an error', async () => {
  setUpTracing();
  await using client = new Client({ endpoint: broker.endpoint });
  await using worker = new Worker({ endpoint: broker.endpoint, queues: ['flow'] });
  worker.handle('wait', (_, { step }) => step.waitForSignal('go')).start();
  const flow = new Workflow('traced', { queue: 'flow' });
  flow.add('child', 'wait');
  const task = await client.enqueueWorkflow(flow);
  const { taskId } = await waitForStep(client, task.id, 'child');
  await waitForStep(client, taskId, 'go');
  await client.signal(taskId, 'go');
  await task.result();
  const spans = exporter.getFinishedSpans().filter(({ name }) => name.endsWith(' flow'));
  assert.deepEqual(
    spans.map(({ status }) => status.code),
    [0, 0, 0],
  );
  assert.equal(new Set(spans.map((span) => span.spanContext().traceId)).size, 1);
});
