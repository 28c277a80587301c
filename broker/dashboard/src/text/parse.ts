// Reads what people type, in the forms that `penstock` takes. A wrong value throws an error that says what is right.

const unitSeconds: Record<string, number> = { ms: 0.001, s: 1, m: 60, min: 60, h: 3600, d: 86_400 };
const spanPart = /(\d+(?:\.\d+)?)\s*(ms|min|s|m|h|d)\s*/g;

const isSpan = (text: string) => text !== '' && text.replace(spanPart, '') === '';

/** In seconds. */
export function parseSpan(text: string): number {
  if (!isSpan(text.trim())) throw new Error(`"${text}" is no duration: write it as 90s, 5m, 1h30m or 7d`);
  let total = 0;
  for (const [, value, unit = ''] of text.matchAll(spanPart)) total += Number(value) * (unitSeconds[unit] ?? 0);
  return total;
}

export function parseCount(text: string): number {
  if (!/^(\d{1,15}|\d{1,3}(,\d{3}){1,4})$/.test(text.trim())) throw new Error(`"${text}" is no whole number`);
  return Number(text.replaceAll(',', ''));
}

export function parseRate(text: string): { tasks: number; period: number } {
  const [, tasks = '0', given = ''] = /^\s*(\d+)\s*\/\s*(.+)$/.exec(text) ?? [];
  const period = /^\d/.test(given) ? given : `1${given}`;
  if (Number(tasks) === 0 || !isSpan(period) || parseSpan(period) === 0) {
    throw new Error(`"${text}" is no rate: write it as 100/s or 5/10m`);
  }
  return { tasks: Number(tasks), period: parseSpan(period) };
}

/** A time with its zone, or how long before `now`. Returns RFC 3339. */
export function parseTime(text: string, now: number): string {
  const [, day, time, zone = ''] =
    /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|UTC|[+-]\d\d:?\d\d)$/.exec(text.trim()) ?? [];
  const date = isSpan(text.trim())
    ? new Date(now - parseSpan(text) * 1000)
    : new Date(day && time ? `${day}T${time}${zone.replace('UTC', 'Z').replace(/(\d\d)(\d\d)$/, '$1:$2')}` : NaN);
  if (Number.isNaN(date.getTime())) {
    throw new Error(`"${text}" is no time: write how long ago, as 2h, or a time with its zone, as 2026-11-22 15:04Z`);
  }
  return date.toISOString();
}

/** What `parse` makes of a field, unless it is empty. */
export const ifGiven = <T>(text: string | undefined, parse: (text: string) => T): T | undefined =>
  text ? parse(text) : undefined;
