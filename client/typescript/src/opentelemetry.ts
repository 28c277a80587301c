// Reaches OpenTelemetry through the global registration that all copies of its API 1.x share. A bundled application has no
// package that this library could load.
import type * as Api from '@opentelemetry/api';
import { version } from './version';

interface Registration {
  trace?: Api.TracerProvider;
  context?: Api.ContextManager;
  propagation?: Api.TextMapPropagator<Record<string, string>>;
}

const registrationKey = Symbol.for('opentelemetry.js.api.1');
const spanKey = Symbol.for('OpenTelemetry Context Key SPAN');

/* eslint-disable @typescript-eslint/no-unsafe-enum-assignment -- the enums are imported only as types */
export const producerKind: Api.SpanKind.PRODUCER = 3;
export const consumerKind: Api.SpanKind.CONSUMER = 4;
export const errorStatus: Api.SpanStatusCode.ERROR = 2;
/* eslint-enable @typescript-eslint/no-unsafe-enum-assignment */

function contextOf(values: ReadonlyMap<symbol, unknown>): Api.Context {
  const setValue = (key: symbol, value?: unknown): Api.Context => contextOf(new Map(values).set(key, value));
  return { getValue: (key) => values.get(key), setValue, deleteValue: setValue };
}

export const rootContext = contextOf(new Map());

function registered(): Registration | undefined {
  return (globalThis as { [registrationKey]?: Registration })[registrationKey];
}

export function isSetUp(): boolean {
  return (registered()?.propagation?.fields().length ?? 0) > 0;
}

export function activeContext(): Api.Context {
  return registered()?.context?.active() ?? rootContext;
}

export function withContext<Result>(context: Api.Context, run: () => Result): Result {
  const manager = registered()?.context;
  return manager === undefined ? run() : manager.with(context, run);
}

/** Without a tracer provider there is no span, and the parent's context is propagated. */
export function startSpan(
  name: string,
  options: Api.SpanOptions,
  parent: Api.Context,
): { span: Api.Span | undefined; context: Api.Context } {
  const span = registered()?.trace?.getTracer('penstock', version).startSpan(name, options, parent);
  return { span, context: span === undefined ? parent : parent.setValue(spanKey, span) };
}

export function spanContextOf(context: Api.Context): Api.SpanContext | undefined {
  return (context.getValue(spanKey) as Api.Span | undefined)?.spanContext();
}

export function toHeaders(context: Api.Context): Record<string, string> {
  const headers: Record<string, string> = {};
  registered()?.propagation?.inject(context, headers, { set: Reflect.set });
  return headers;
}

export function fromHeaders(headers: Readonly<Record<string, string>>): Api.Context {
  return (
    registered()?.propagation?.extract(rootContext, headers, {
      keys: Object.keys,
      get: (carrier, name) => carrier[name],
    }) ?? rootContext
  );
}
