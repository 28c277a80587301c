const patterns = [
  'traceparent|tracestate|baggage|b3|uber-trace-id|grpc-trace-bin|x-amzn-trace-id|x-cloud-trace-context',
  'sentry-trace|newrelic|elastic-apm-traceparent|x-dynatrace|sw8|sw8-x|dd-pathway-ctx.*',
  '(penstock|x-b3|ot-tracer|x-datadog|x-instana)-.*',
];
const bookkeeping = new RegExp(`^(${patterns.join('|')})$`, 'i');

/** The names of the headers that are neither trace context nor Penstock's own. */
export function applicationHeaders(headers: Readonly<Record<string, string>> | undefined): string[] {
  return Object.keys(headers ?? {}).filter((name) => !bookkeeping.test(name));
}
