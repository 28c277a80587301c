// Parses user input in the formats that `penstock` accepts (common/units.cc and common/written_values.cc).
const units: [names: string[], seconds: number][] = [
  [['ns'], 1e-9],
  [['us', 'usec'], 1e-6],
  [['ms', 'msec'], 1e-3],
  [['s', 'sec', 'second'], 1],
  [['m', 'min', 'minute'], 60],
  [['h', 'hr', 'hour'], 3600],
  [['d', 'day'], 86_400],
  [['w', 'week'], 604_800],
];
const maxSpanSeconds = 40_000 * 86_400;
const spanPart = /(\d+(?:\.\d*)?|\.\d+)\s*([a-z]+)\s*/giy;

function unitSeconds(name: string): number {
  // "M" means months in other tools.
  if (name === 'M') return NaN;
  const singular = name.toLowerCase().replace(/(?<=..)s$/, '');
  return units.find(([names]) => names.includes(singular))?.[1] ?? NaN;
}

function tryParseSpan(text: string): number | undefined {
  if (text.trim() === '0') return 0;
  const parts = text.trim().replace(/^\+/, '');
  if (parts === '' || parts.replace(spanPart, '') !== '') return undefined;
  let total = 0;
  for (const [, value, unit = ''] of parts.matchAll(spanPart)) total += Number(value) * unitSeconds(unit);
  return total <= maxSpanSeconds ? total : undefined;
}

/** Returns seconds. */
export function parseSpan(text: string): number {
  const span = tryParseSpan(text);
  if (span === undefined) throw new Error(`Invalid duration "${text}". Use a value such as 90s, 1h30m or 2 days`);
  return span;
}

export function parseCount(text: string): number {
  if (!/^\+?(\d{1,15}|\d{1,3}(,\d{3}){1,4})$/.test(text.trim())) {
    throw new Error(`Invalid number "${text}". Use a non-negative integer`);
  }
  return Number(text.replaceAll(',', ''));
}

/** For fields in which the API would take 0 as "use the default". */
export function parsePositiveCount(text: string, label: string): number {
  const count = parseCount(text);
  if (count === 0) throw new Error(`${label} must be at least 1`);
  return count;
}

/** Returns bytes. K and KiB are binary units, and KB is a decimal unit. */
export function parseSize(text: string): number {
  const [, value = 'NaN', prefix = ' ', suffix] =
    /^(\d+(?:\.\d*)?|\.\d+|\d{1,3}(?:,\d{3})+$)\s*(?:([kmgt])(i?b)?|b|bytes?)?$/.exec(text.trim().toLowerCase()) ?? [];
  const exact = Number(value.replaceAll(',', '')) * (suffix === 'b' ? 1000 : 1024) ** ' kmgt'.indexOf(prefix);
  const bytes = prefix === ' ' ? exact : Math.round(exact);
  if (!Number.isSafeInteger(bytes)) throw new Error(`Invalid size "${text}". Use a value such as 4096, 500MB or 2GiB`);
  return bytes;
}

export function parseRate(text: string): { tasks: number; period: number } {
  const [, count = '0', unit = ''] = /^\s*(\+?[\d,]+)\s*\/\s*(.+)$/.exec(text) ?? [];
  const tasks = parseCount(count);
  const period = tryParseSpan(unit) ?? tryParseSpan(`1${unit}`);
  if (!tasks || !period) throw new Error(`Invalid rate "${text}". Use a value such as 100/s or 5/10m`);
  return { tasks, period };
}

const dateFormat =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d?)(?::(\d\d?)(?::(\d\d?)(?:[.,](\d+))?)?)?\s*(Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?)?)?$/i;

/** A date without a time zone is in UTC if `utc` is set, and in the browser's time zone otherwise. */
export function tryParseDate(text: string, utc: boolean): { date: Date; hasZone: boolean } | undefined {
  const [, day, hour = '0', minute = '0', second = '0', fraction = '0', zone, zoneHours, zoneMinutes = '00'] =
    dateFormat.exec(text.trim()) ?? [];
  // Date would turn February 30 into March 2.
  if (!day || new Date(day).getUTCDate() !== Number(day.slice(8))) return undefined;
  const clock = [hour, minute, second].map((part) => part.padStart(2, '0')).join(':');
  const offset = zoneHours ? `${zoneHours}:${zoneMinutes}` : zone || utc ? 'Z' : '';
  const date = new Date(`${day}T${clock}.${fraction}${offset}`);
  return Number.isNaN(date.getTime()) ? undefined : { date, hasZone: !!zone };
}

/** Returns RFC 3339. */
export function parseDate(text: string, utc: boolean): string {
  const parsed = tryParseDate(text, utc);
  if (!parsed) throw new Error(`Invalid time "${text}". Use a date such as 2026-11-22 15:04`);
  return parsed.date.toISOString();
}

/** Accepts a date, or an age relative to `now`. Returns RFC 3339. */
export function parseTime(text: string, now: number, utc: boolean): string {
  const age = tryParseSpan(text);
  const date = age === undefined ? tryParseDate(text, utc)?.date : new Date(now - age * 1000);
  if (!date) throw new Error(`Invalid time "${text}". Use an age such as 2h, or a date such as 2026-11-22 15:04`);
  return date.toISOString();
}

/** Parses a field unless it is empty. */
export const ifGiven = <T>(text: string | undefined, parse: (text: string) => T): T | undefined =>
  text ? parse(text) : undefined;
