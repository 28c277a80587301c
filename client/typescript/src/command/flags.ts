import { parseArgs } from 'node:util';
import type { CommandSettings } from '../worker/launch';
import { logLevels, type LogLevel } from '../worker/logger';
import { parseDuration } from './duration';

export const usage = `Usage: penstock-node [OPTIONS] MODULE

Run the Worker that the file MODULE exports, as its default export or as "worker".

  -Q, --queues A,B                Take tasks from these queues
  -c, --concurrency N             Run up to N tasks at once
      --drain-grace DURATION      Give running tasks this long to finish at shutdown, such as 2m
      --health-address HOST:PORT  Serve /healthz, /readyz and /metrics on this address
      --log-level LEVEL           Set the level to info (default), warn or error, unless the worker has its own logger
      --reload                    Restart when a source file below the current directory changes
  -h, --help                      Show this help

Exit codes: 0 after a graceful shutdown, 1 after an error, 2 for invalid usage, 70 if handlers are stuck.`;

export interface Flags {
  module: string;
  overrides: CommandSettings['overrides'];
  logLevel: LogLevel;
  reload: boolean;
}

/** Throws for invalid usage. */
export function parseFlags(args: string[]): Flags | 'help' {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      queues: { type: 'string', short: 'Q', multiple: true },
      concurrency: { type: 'string', short: 'c' },
      'drain-grace': { type: 'string' },
      'health-address': { type: 'string' },
      'log-level': { type: 'string', default: 'info' },
      reload: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help) return 'help';
  if (positionals.length !== 1) throw new Error(`expected one MODULE, got ${positionals.length}`);
  const logLevel = logLevels.find((level) => level === values['log-level']);
  if (logLevel === undefined) throw new Error(`--log-level must be one of ${logLevels.join(', ')}`);
  const overrides: Flags['overrides'] = {};
  if (values.queues !== undefined) overrides.queues = values.queues.flatMap((list) => list.split(','));
  if (values['health-address'] !== undefined) overrides.healthAddress = values['health-address'];
  if (values.concurrency !== undefined) {
    if (!/^[1-9]\d*$/.test(values.concurrency)) {
      throw new Error(`--concurrency must be a positive integer, got '${values.concurrency}'`);
    }
    overrides.concurrency = Number(values.concurrency);
  }
  const grace = values['drain-grace'];
  if (grace !== undefined) overrides.drainGrace = parseDuration(grace, '--drain-grace');
  return { module: positionals[0]!, overrides, logLevel, reload: values.reload };
}
