// Trace context and spans, where OpenTelemetry is installed and set up. Names follow its messaging conventions.
import { Module } from 'node:module';
import { resolve } from 'node:path';
import type * as Api from '@opentelemetry/api';
import { version } from './version';
import { formatReport, isInstance, reportError } from './worker/error_report';
import { Release, Snooze } from './worker/outcomes';

let api: typeof Api | null | undefined;

const apiName = '@opentelemetry/api';
/** The broker's default limit on the keys and values of a task's headers. */
const headerBytesMax = 8 << 10;

function load(): typeof Api | null {
  // Where the library is part of a bundle, the package is beside the program.
  // The call goes through `Module`, because webpack warns about an imported `createRequire`.
  const besideProgram = (): unknown => Module.createRequire(resolve(process.argv[1] ?? 'index.js'))(apiName);
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- it may be missing
  for (const find of [(): unknown => require(apiName), besideProgram]) {
    try {
      return find() as typeof Api;
    } catch {
      // It is not there.
    }
  }
  return null;
}

/** Undefined: nobody traces. */
function tracing(): typeof Api | undefined {
  if (api === undefined) api = load();
  return api !== null && api.propagation.fields().length > 0 ? api : undefined;
}

interface WithHeaders {
  headers?: Readonly<Record<string, string>> | undefined;
}

function sizeOf(headers: object): number {
  return Buffer.byteLength(Object.entries(headers).flat().join(''));
}

/** Tracing never fails an enqueue: a header that does not fit is dropped. The task's own headers take precedence. */
function addHeaders(task: WithHeaders, trace: Record<string, string>): void {
  const headers = { ...task.headers };
  let room = headerBytesMax - sizeOf(headers);
  const baggageLast = Object.entries(trace).sort(([a], [b]) => Number(a === 'baggage') - Number(b === 'baggage'));
  for (const [name, value] of baggageLast) {
    const size = Buffer.byteLength(name + value);
    if (name in headers || size > room) continue;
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
  const otel = tracing();
  if (otel === undefined) return undefined;
  const { context, propagation, SpanKind, trace } = otel;
  const span = trace.getTracer('penstock', version).startSpan(`enqueue ${queue}`, {
    kind: SpanKind.PRODUCER,
    attributes: {
      'messaging.system': 'penstock',
      'messaging.operation.name': 'enqueue',
      'messaging.operation.type': 'send',
      'messaging.destination.name': queue,
      'penstock.task.type': type,
      ...(count > 1 ? { 'messaging.batch.message_count': count } : {}),
    },
  });
  const headers: Record<string, string> = {};
  propagation.inject(trace.setSpan(context.active(), span), headers);
  return {
    inject: (task) => addHeaders(task, headers),
    end: (error, taskId) => {
      if (taskId !== undefined) span.setAttribute('messaging.message.id', taskId);
      if (error !== undefined) fail(otel, span, error);
      span.end();
    },
  };
}

/** Adds the trace context of the running handler to a follow-up task. */
export function injectTrace(task: WithHeaders): void {
  const otel = tracing();
  if (otel === undefined) return;
  const headers: Record<string, string> = {};
  otel.propagation.inject(otel.context.active(), headers);
  addHeaders(task, headers);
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
  const otel = tracing();
  if (otel === undefined) return run(false);
  const { context, propagation, ROOT_CONTEXT, SpanKind, trace } = otel;
  const parent = propagation.extract(ROOT_CONTEXT, task.headers);
  const options = { kind: SpanKind.CONSUMER, attributes: { ...processAttributes(task), ...taskAttributes(task) } };
  const span = trace.getTracer('penstock', version).startSpan(`process ${task.queue}`, options, parent);
  return context.with(trace.setSpan(parent, span), async () => {
    try {
      return await run(true);
    } catch (error) {
      fail(otel, span, error);
      throw error;
    } finally {
      span.end();
    }
  });
}

/** Calls a batch handler within one span that is linked to the enqueue of each task. */
export async function traceBatch(
  tasks: readonly Traced[],
  run: () => Promise<PromiseSettledResult<unknown>[]>,
): Promise<PromiseSettledResult<unknown>[]> {
  const otel = tracing();
  const [first] = tasks;
  if (otel === undefined || first === undefined) return run();
  const { context, propagation, ROOT_CONTEXT, SpanKind, trace } = otel;
  const links = tasks.flatMap((task) => {
    const enqueue = trace.getSpanContext(propagation.extract(ROOT_CONTEXT, task.headers));
    return enqueue === undefined ? [] : [{ context: enqueue, attributes: taskAttributes(task) }];
  });
  const attributes = { ...processAttributes(first), 'messaging.batch.message_count': tasks.length };
  const options = { kind: SpanKind.CONSUMER, attributes, links };
  const span = trace.getTracer('penstock', version).startSpan(`process ${first.queue}`, options, ROOT_CONTEXT);
  const results = await context.with(trace.setSpan(ROOT_CONTEXT, span), run);
  const errors = results.flatMap((result): unknown[] => (result.status === 'rejected' ? [result.reason] : []));
  for (const error of new Set(errors)) fail(otel, span, error);
  span.end();
  return results;
}

function fail({ SpanStatusCode }: typeof Api, span: Api.Span, error: unknown): void {
  if (isInstance(error, Snooze) || isInstance(error, Release)) return;
  const report = reportError(error);
  span.recordException({ name: report.type, message: report.message, stack: formatReport(report) });
  span.setAttribute('error.type', report.type);
  span.setStatus({ code: SpanStatusCode.ERROR, message: report.message });
}
