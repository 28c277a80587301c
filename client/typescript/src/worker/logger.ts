import { types } from 'node:util';
import { formatReport, reportError } from './error_report';

export const logLevels = ['info', 'warn', 'error'] as const;
export type LogLevel = (typeof logLevels)[number];

/** A structured logger, such as pino or bunyan. The field `err` is an Error with its `cause`. */
export type Logger = Record<LogLevel, (fields: Record<string, unknown>, message: string) => void>;

/** A logger that passes text to `write`, for the levels from `lowest` up. */
export function textLogger(lowest: LogLevel, write: (line: string, level: LogLevel) => void): Logger {
  const method = (level: LogLevel): Logger[LogLevel] => {
    if (logLevels.indexOf(level) < logLevels.indexOf(lowest)) return () => undefined;
    return ({ err }, message) =>
      write(err === undefined ? message : `${message}: ${formatReport(reportError(err))}`, level);
  };
  return { info: method('info'), warn: method('warn'), error: method('error') };
}

/** A logger that throws or rejects must not cost an outcome or end the process, so its messages go to standard error. */
export function guarded(logger: Logger): Logger {
  const method =
    (level: LogLevel): Logger[LogLevel] =>
    (fields, message) => {
      const onError = (error: unknown): void =>
        console.error(`penstock: ${message} (the logger failed: ${reportError(error).message})`);
      try {
        const result: unknown = logger[level](fields, message);
        if (types.isPromise(result)) result.catch(onError);
      } catch (error) {
        onError(error);
      }
    };
  return { info: method('info'), warn: method('warn'), error: method('error') };
}
