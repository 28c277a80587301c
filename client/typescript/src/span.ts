import { invalidField, shown } from './errors';

/**
 * A length of time: a number of milliseconds, or a text of numbers with units, such as `'500ms'`, `'30s'`, `'1m'`,
 * `'1h30m'`, `'7d'`.
 */
export type Span = number | string;

/** A time: a Date, or a text as in RFC 3339, such as `'2030-01-31T12:00:00+01:00'`. */
export type Moment = Date | string;

const units: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const plausibleDelayMax = 20 * 365 * 86_400_000;
const text = /^(?:\d+(?:\.\d+)?(?:ms|s|m|h|d))+$/;

/** The milliseconds of a span; `field` names it in an error. */
export function toMillis(span: Span, field: string): number {
  if (typeof span === 'number') {
    if (Number.isFinite(span)) return span;
  } else if (typeof span === 'string' && text.test(span)) {
    let millis = 0;
    for (const [, amount, unit] of span.matchAll(/([\d.]+)([a-z]+)/g)) millis += Number(amount) * units[unit!]!;
    return millis;
  }
  throw invalidField(
    field,
    `must be a number of milliseconds or a string such as '30s' or '1h30m', got ${shown(span)}`,
  );
}

/** The milliseconds of a delay. A negative delay means now. */
export function toDelay(delay: Span, field = 'delay'): number {
  if (typeof delay === 'string' && delay.startsWith('-') && text.test(delay.slice(1))) return 0;
  const millis = Math.max(0, toMillis(delay, field));
  if (typeof delay === 'number' && millis > plausibleDelayMax) {
    throw invalidField(
      field,
      "is more than 20 years; pass a duration in milliseconds, not a timestamp, or a string such as '9000d'",
    );
  }
  return millis;
}

/** A span for people: `90s`, `2h`, `1.5s`. */
export function showMillis(millis: number): string {
  if (millis < 1000) return `${Math.round(millis)}ms`;
  const unit = ['d', 'h', 'm'].find((name) => millis % units[name]! === 0) ?? 's';
  return `${Number((millis / units[unit]!).toFixed(3))}${unit}`;
}
