// Trace context and spans, where OpenTelemetry is installed and set up. Names follow its messaging conventions.
import type * as Api from '@opentelemetry/api';
import { invalidField } from './errors';
import * as otel from './opentelemetry';
import { formatReport, isInstance, reportError } from './worker/error_report';
import { Release, Snooze } from './worker/outcomes';

/** The broker's default limit on the keys and values of a task's headers. */
const headerBytesMax = 8 << 10;

interface WithHeaders {
  headers?: Readonly<Record<string, string>> | undefined;
}

function sizeOf(headers: object): number {
  return Buffer.byteLength(Object.entries(headers).flat().join(''));
}

/** Baggage must fit, because it is part of cache keys. Other headers are dropped. The task's own take precedence. */
function addHeaders(task: WithHeaders, trace: Record<string, string>): void {
  const headers = { ...task.headers };
  let room = headerBytesMax - sizeOf(headers);
  const baggageFirst = Object.entries(trace).sort(([a], [b]) => Number(b === 'baggage') - Number(a === 'baggage'));
  for (const [name, value] of baggageFirst) {
    if (name in headers) continue;
    const size = Buffer.byteLength(name + value);
    if (size > room && name === 'baggage') {
      throw invalidField(
        'headers',
        `the baggage has ${size} bytes, but only ${Math.max(room, 0)} of ${headerBytesMax} are free; shorten the baggage or the headers`,
      );
    }
    if (size > room) continue;
    headers[name] = value;
    room -= size;
  }
  task.headers = headers;
}

export interface SendSpan {
  /** Adds the trace context to a task's headers. */
  inject: (task: WithHeaders) => void;
  end: (error: unknown, taskId?: string) => void;
}

/** Begins the span of an enqueue. */
export function traceSend(queue: string, type: string, count: number): SendSpan | undefined {
  if (!otel.isSetUp()) return undefined;
  const { span, context } = otel.startSpan(
    `enqueue ${queue}`,
    {
      kind: otel.producerKind,
      attributes: {
        'messaging.system': 'penstock',
        'messaging.operation.name': 'enqueue',
        'messaging.operation.type': 'send',
        'messaging.destination.name': queue,
        'penstock.task.type': type,
        ...(count > 1 ? { 'messaging.batch.message_count': count } : {}),
      },
    },
    otel.activeContext(),
  );
  const headers = otel.toHeaders(context);
  return {
    inject: (task) => addHeaders(task, headers),
    end: (error, taskId) => {
      if (taskId !== undefined) span?.setAttribute('messaging.message.id', taskId);
      if (error !== undefined) fail(span, error);
      span?.end();
    },
  };
}

/** Adds the trace context of the running handler to a follow-up task. */
export function injectTrace(task: WithHeaders): void {
  if (!otel.isSetUp()) return;
  addHeaders(task, otel.toHeaders(otel.activeContext()));
}

interface Traced {
  id: string;
  queue: string;
  type: string;
  attempt: number;
  headers: Readonly<Record<string, string>>;
}

function processAttributes({ queue, type }: Traced): Api.Attributes {
  return {
    'messaging.system': 'penstock',
    'messaging.operation.name': 'process',
    'messaging.operation.type': 'process',
    'messaging.destination.name': queue,
    'penstock.task.type': type,
  };
}

function taskAttributes({ id, attempt }: Traced): Api.Attributes {
  return { 'messaging.message.id': id, 'penstock.task.attempt': attempt };
}

/** Calls a handler within a span that continues the trace of the enqueue. */
export function traceRun(task: Traced, run: (traced: boolean) => unknown): unknown {
  if (!otel.isSetUp()) return run(false);
  const parent = otel.fromHeaders(task.headers);
  const options = { kind: otel.consumerKind, attributes: { ...processAttributes(task), ...taskAttributes(task) } };
  const { span, context } = otel.startSpan(`process ${task.queue}`, options, parent);
  return otel.withContext(context, async () => {
    try {
      return await run(true);
    } catch (error) {
      fail(span, error);
      throw error;
    } finally {
      span?.end();
    }
  });
}

/** Calls a batch handler within one span that is linked to the enqueue of each task. */
export async function traceBatch(
  tasks: readonly Traced[],
  run: () => Promise<PromiseSettledResult<unknown>[]>,
): Promise<PromiseSettledResult<unknown>[]> {
  const [first] = tasks;
  if (!otel.isSetUp() || first === undefined) return run();
  const links = tasks.flatMap((task) => {
    const enqueue = otel.spanContextOf(otel.fromHeaders(task.headers));
    return enqueue === undefined ? [] : [{ context: enqueue, attributes: taskAttributes(task) }];
  });
  const attributes = { ...processAttributes(first), 'messaging.batch.message_count': tasks.length };
  const options = { kind: otel.consumerKind, attributes, links };
  const { span, context } = otel.startSpan(`process ${first.queue}`, options, otel.rootContext);
  const results = await otel.withContext(context, run);
  const errors = results.flatMap((result): unknown[] => (result.status === 'rejected' ? [result.reason] : []));
  for (const error of new Set(errors)) fail(span, error);
  span?.end();
  return results;
}

function fail(span: Api.Span | undefined, error: unknown): void {
  if (span === undefined || isInstance(error, Snooze) || isInstance(error, Release)) return;
  const report = reportError(error);
  span.recordException({ name: report.type, message: report.message, stack: formatReport(report) });
  span.setAttribute('error.type', report.type);
  span.setStatus({ code: otel.errorStatus, message: report.message });
}
