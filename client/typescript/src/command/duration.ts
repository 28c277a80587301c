const units: [RegExp, number][] = [
  [/^ns$/i, 1e-6],
  [/^(us|usecs?)$/i, 1e-3],
  [/^(ms|msecs?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1000],
  [/^m$/, 60_000], // elsewhere, M means months
  [/^(mins?|minutes?)$/i, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, 86_400_000],
  [/^(w|weeks?)$/i, 604_800_000],
];
const amount = /(\d+\.?\d*|\.\d+) *([a-z]+) */gi;

/** Returns the milliseconds of a duration in the format of docs/reference/cli.md. A plain number means seconds. */
export function parseDuration(text: string, flag: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000;
  let millis = text === '' || text.replaceAll(amount, '') !== '' ? NaN : 0;
  for (const [, number, unit] of text.matchAll(amount)) {
    millis += Number(number) * (units.find(([name]) => name.test(unit!))?.[1] ?? NaN);
  }
  if (Number.isNaN(millis)) throw new Error(`${flag} must be a duration such as 30s, 2m or 1h30m, got '${text}'`);
  return millis;
}
