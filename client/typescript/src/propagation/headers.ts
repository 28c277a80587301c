const bookkeeping =
  /^(traceparent|tracestate|baggage|b3|uber-trace-id|sentry-trace|x-amzn-trace-id|(penstock|x-b3|x-datadog)-.*)$/i;

/** The names of the headers that are neither trace context nor Penstock's own. */
export function applicationHeaders(headers: Readonly<Record<string, string>> | undefined): string[] {
  return Object.keys(headers ?? {}).filter((name) => !bookkeeping.test(name));
}
