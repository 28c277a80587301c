import { moment, zoneOf } from './format';
import { tryParseDate } from './parse';

/** Adds the time zone to a local date, so that it means the same in a shared URL and on the command line. */
export function withZone(text: string | undefined, utc: boolean): string | undefined {
  const parsed = tryParseDate(text ?? '', utc);
  if (!parsed || parsed.hasZone) return text;
  const time = parsed.date.getTime();
  const exact = moment(time, utc) + parsed.date.toISOString().slice(19, 23);
  return `${exact.replace(/(:00)?\.000$/, '')} ${zoneOf(time, utc)}`;
}
