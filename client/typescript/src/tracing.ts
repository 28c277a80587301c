// Trace context and spans, where OpenTelemetry is installed and set up. Names follow its messaging conventions.
import { createRequire } from 'node:module';
import type * as Api from '@opentelemetry/api';
import { version } from './version';

let api: typeof Api | null | undefined;

const apiName = '@opentelemetry/api';

function load(): typeof Api | null {
  // Where the library is part of a bundle, the package is beside the program.
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- it may be missing
  for (const find of [(): unknown => require(apiName), (): unknown => createRequire(process.argv[1] ?? '')(apiName)]) {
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

export interface SendSpan {
  /** For the headers of the tasks, from which their handlers go on with the trace. */
  headers: Record<string, string>;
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
    headers,
    end: (error, taskId) => {
      if (taskId !== undefined) span.setAttribute('messaging.message.id', taskId);
      if (error !== undefined) fail(otel, span, error);
      span.end();
    },
  };
}

/** The headers that bring the trace of a running handler to a task that it enqueues. */
export function traceHeaders(): Record<string, string> | undefined {
  const otel = tracing();
  if (otel === undefined) return undefined;
  const headers: Record<string, string> = {};
  otel.propagation.inject(otel.context.active(), headers);
  return headers;
}

interface Traced {
  id: string;
  queue: string;
  type: string;
  attempt: number;
  headers: Readonly<Record<string, string>>;
}

/** Calls a handler within a span that goes on with the trace of the enqueue. */
export function traceRun(task: Traced, run: () => unknown): unknown {
  const otel = tracing();
  if (otel === undefined) return run();
  const { context, propagation, ROOT_CONTEXT, SpanKind, trace } = otel;
  const parent = propagation.extract(ROOT_CONTEXT, task.headers);
  const options = {
    kind: SpanKind.CONSUMER,
    attributes: {
      'messaging.system': 'penstock',
      'messaging.operation.name': 'process',
      'messaging.operation.type': 'process',
      'messaging.destination.name': task.queue,
      'messaging.message.id': task.id,
      'penstock.task.type': task.type,
      'penstock.task.attempt': task.attempt,
    },
  };
  const span = trace.getTracer('penstock', version).startSpan(`process ${task.queue}`, options, parent);
  return context.with(trace.setSpan(parent, span), async () => {
    try {
      return await run();
    } catch (error) {
      fail(otel, span, error);
      throw error;
    } finally {
      span.end();
    }
  });
}

function fail({ SpanStatusCode }: typeof Api, span: Api.Span, error: unknown): void {
  const known = error instanceof Error ? error : new Error(String(error));
  span.recordException(known);
  span.setAttribute('error.type', known.name);
  span.setStatus({ code: SpanStatusCode.ERROR, message: known.message });
}
