import { moment } from './format';

/** "2026-11-23 02:30:00 Europe/Berlin". Undefined if the reader's zone shows the same, or the browser lacks the zone. */
export function inScheduleZone(milliseconds: number, timeZone: string | undefined, utc: boolean): string | undefined {
  if (!timeZone) return undefined;
  try {
    // Swedish dates follow ISO 8601.
    const local = new Date(milliseconds).toLocaleString('sv-SE', { timeZone });
    return local === moment(milliseconds, utc) ? undefined : `${local} ${timeZone}`;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}
