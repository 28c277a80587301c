// Rate-limited warnings about uses that probably have an unintended effect. See docs/reference/warnings.md.
import { shared } from './identity';
import { performance } from './timers';
import type { Logger } from './worker/logger';

export type WarningCode = 'unflushed-spool';
type Sink = Pick<Logger, 'warn'>;

const interval = 3_600_000;
const subjectsMax = 1000;
const standardError: Sink = { warn: (_, message) => console.error(`penstock: ${message}`) };
const ignored = shared('ignoredWarnings', () => new Set<string>());
/** When each warning was last raised, oldest first. Each worker has its own sink. */
const raised = new WeakMap<Sink, Map<string, number>>();

/** Turns a warning off in this process, for all subjects or for one, such as a task type. */
export function ignoreWarning(code: string, subject?: string): void {
  ignored.add(subject === undefined ? code : `${code}:${subject}`);
}

/**
 * Returns the logged line, or undefined if the warning is ignored or was logged within the last hour.
 * @internal
 */
export function warn(
  code: WarningCode,
  subject: string,
  message: string,
  sink = standardError,
  fields: object = {},
): string | undefined {
  const key = `${code}:${subject}`;
  const now = performance.now();
  const times = raised.get(sink) ?? new Map<string, number>();
  if (now - (times.get(key) ?? -Infinity) < interval) return undefined;
  times.delete(key);
  raised.set(sink, times.set(key, now));
  if (times.size > subjectsMax) times.delete(times.keys().next().value!);
  const listed = process.env['PENSTOCK_IGNORE_WARNINGS']?.split(',').map((entry) => entry.trim());
  if ([code, key].some((entry) => ignored.has(entry) || listed?.includes(entry))) return undefined;
  const line = `${message} [warning ${code}]`;
  sink.warn({ ...fields, warning: code }, line);
  return line;
}
