// Numbers, sizes and times for people, in the forms that `penstock` prints.
import { seconds } from '../api/values';
import type { QueueStats, ThrottleRate, TimeEstimate } from '../gen/api';

const grouped = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const compact = new Intl.NumberFormat('en-US', { notation: 'compact', maximumFractionDigits: 1 });
const collator = new Intl.Collator('en-US', { numeric: true });

export const compareText = (a: string, b: string): number => collator.compare(a, b);
export const byName = (a: { name?: string }, b: { name?: string }): number => compareText(a.name ?? '', b.name ?? '');

export const count = (value: string | number | undefined): string => grouped.format(Number(value ?? 0));

export const shortCount = (value: number): string => (value < 10_000 ? count(value) : compact.format(value));

/** "1 task", "2 dead tasks". */
export const some = (value: number, thing: string): string => `${count(value)} ${thing}${value === 1 ? '' : 's'}`;

const rateUnits = Object.entries({ s: 1, min: 60, h: 3600 });

/** Formats rates that are compared in one unit: the shortest in which the highest reaches 1 and none is negligible. */
export function rateFormatFor(rates: number[]): (perSecond?: number) => string {
  const positive = rates.filter((value) => value > 0);
  const fits = (length: number) =>
    positive.some((value) => value * length >= 0.95) && positive.every((value) => value * length >= 0.005);
  const [unit, length] = rateUnits.find(([, length]) => positive.length === 0 || fits(length)) ?? ['day', 86_400];
  return (perSecond = 0) => {
    const value = perSecond * length;
    return `${value < 10 ? Number(value.toPrecision(value < 1 ? 1 : 2)) : shortCount(value)}/${unit}`;
  };
}

export const rate = (perSecond = 0): string => rateFormatFor([perSecond])(perSecond);

export const percent = (fraction: number): string =>
  fraction > 0 && fraction < 0.001 ? '<0.1%' : `${Number((100 * fraction).toFixed(1))}%`;

/** Like `span`, down to microseconds. */
export const latency = (total: number): string =>
  total > 0 && total < 0.001 ? `${Math.round(total * 1e6)}µs` : span(total);

export function size(bytes: string | number | undefined): string {
  let value = Number(bytes ?? 0);
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  while (value >= 1024 && units.length > 1) {
    value /= 1024;
    units.shift();
  }
  return `${Number(value.toFixed(value < 100 ? 1 : 0))} ${units[0] ?? ''}`;
}

/** A size without rounding, for a field that is parsed again. */
export function exactSize(bytes: number): string {
  const units = Object.entries({ TiB: 2 ** 40, TB: 1e12, GiB: 2 ** 30, GB: 1e9, MiB: 2 ** 20, MB: 1e6, KiB: 2 ** 10 });
  const [unit, length] = units.find(([, length]) => bytes > 0 && bytes % length === 0) ?? ['', 1];
  return `${bytes / length}${unit}`;
}

export const storedSize = ({ storedBytes, storedBytesIncomplete }: QueueStats = {}): string =>
  (storedBytesIncomplete ? 'at least ' : '') + size(storedBytes);

const spanUnits = [
  ['d', 86_400],
  ['h', 3600],
  ['m', 60],
  ['s', 1],
] as const;

/** The two largest units of so many seconds: "1h 5m". */
export function span(total: number): string {
  if (total <= 0) return '0s';
  if (total < 0.9995) return `${Number((total * 1000).toFixed(total < 0.01 ? 1 : 0))}ms`;
  if (total < 10) return `${Number(total.toFixed(1))}s`;
  let rest = Math.round(total);
  const first = spanUnits.findIndex(([, length]) => rest >= length);
  const parts: string[] = [];
  for (const [unit, length] of spanUnits.slice(first, first + 2)) {
    if (rest >= length) parts.push(`${count(Math.floor(rest / length))}${unit}`);
    rest %= length;
  }
  return parts.join(' ');
}

export const duration = (value: string | undefined): string => span(seconds(value));

/** "5m ago" or "in 5m". What is far away is told roughly, so that it does not flicker. */
export function relative(milliseconds: number, now: number): string {
  const distance = Math.abs(milliseconds - now) / 1000;
  if (distance < 1) return 'now';
  const text = span(distance < 600 ? Math.round(distance) : Math.round(distance / 60) * 60);
  return milliseconds < now ? `${text} ago` : `in ${text}`;
}

/** "2026-11-22 16:04:05", in the browser's time zone or in UTC. */
export function moment(milliseconds: number, utc: boolean): string {
  const shift = utc ? 0 : new Date(milliseconds).getTimezoneOffset() * 60_000;
  return new Date(milliseconds - shift).toISOString().slice(0, 19).replace('T', ' ');
}

export function zoneOf(milliseconds: number, utc: boolean): string {
  const minutes = utc ? 0 : -new Date(milliseconds).getTimezoneOffset();
  if (minutes === 0) return 'UTC';
  const two = (value: number) => String(Math.floor(value)).padStart(2, '0');
  return `${minutes < 0 ? '-' : '+'}${two(Math.abs(minutes) / 60)}${two(Math.abs(minutes) % 60)}`;
}

export function estimate({ expected, low, high }: TimeEstimate): string {
  const rough = (value: string | undefined) => span(Math.ceil(seconds(value)));
  return rough(low) === rough(high) ? rough(expected) : `${rough(expected)} (${rough(low)} to ${rough(high)})`;
}

export const namedCosts = (costs: Record<string, string> = {}): string =>
  Object.keys(costs)
    .toSorted(compareText)
    .map((unit) => `${unit} = ${count(costs[unit])}`)
    .join(', ');

/** Without a unit: "100/s" or "5/10m", exactly, as `--rate` takes it. */
export function throttleRate({ tasks = 0, period }: ThrottleRate, unit?: string): string {
  const amount = unit ? `${count(tasks)} ${unit}` : tasks;
  return `${amount}/${exactSpan(seconds(period)).replace(/^1(?=\D+$)/, '')}`;
}

/** A span in one unit and without rounding, for a field that is read again. */
export function exactSpan(total: number): string {
  const unit = spanUnits.find(([, length]) => total >= length && total % length === 0);
  return unit ? `${total / unit[1]}${unit[0]}` : total === 0 ? '0s' : `${Math.round(total * 1000)}ms`;
}

export const sentence = (text: string): string =>
  text.charAt(0).toUpperCase() + text.slice(1) + (/[.?!]$/.test(text) ? '' : '.');
