// The trace of an enqueue goes on in the handler.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { context, propagation, SpanKind, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { W3CTraceContextPropagator } from '@opentelemetry/core';
import { BasicTracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base';
import { Client, Worker } from '../src/index';
import { TestBroker } from '../src/testing';

const exporter = new InMemorySpanExporter();
let broker: TestBroker;

before(async () => {
  broker = await TestBroker.start();
});
after(() => broker.close());

test('without a tracer tasks have no headers of ours', async () => {
  await using client = new Client({ endpoint: broker.endpoint });
  const { id } = await client.enqueue('mail', 'a');
  assert.deepEqual((await client.get(id)).spec.headers, {});
});

test('a trace goes from the enqueue to the handler, and on to what that enqueues', async () => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  trace.setGlobalTracerProvider(new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }));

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
