// See docs/reference/warnings.md.
import { shared } from './identity';

export type WarningCode = 'unflushed-spool';

const ignored = shared('ignoredWarnings', () => new Set<string>());

/** Turns a warning off in this process, for all subjects or for one, such as a spool directory. */
export function ignoreWarning(code: string, subject?: string): void {
  ignored.add(subject === undefined ? code : `${code}:${subject}`);
}

/** @internal */
export function warn(code: WarningCode, subject: string, message: string): void {
  const listed = process.env['PENSTOCK_IGNORE_WARNINGS']?.split(',').map((entry) => entry.trim());
  if ([code, `${code}:${subject}`].some((entry) => ignored.has(entry) || listed?.includes(entry))) return;
  console.error(`penstock: ${message} [warning ${code}]`);
}
