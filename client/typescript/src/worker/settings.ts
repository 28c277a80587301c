// A worker's options, validated and with their defaults.
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { pathToFileURL } from 'node:url';
import { invalidField, shown } from '../errors';
import { checkOptions, isRecord, type Shape } from '../options';
import { checkCodecs } from '../payload';
import { toEndpoints, type Endpoint } from '../rpc/endpoint';
import { choosesPlaintext, findTls, type TlsSettings } from '../rpc/tls';
import { findToken, protectToken, type TokenSource } from '../rpc/token';
import { toMillis, type Span } from '../span';
import { checkName } from '../task_spec';
import { guarded, logLevels, textLogger, type Logger } from './logger';
import type { SandboxOptions, WorkerOptions } from './options';

export interface SandboxSettings {
  /** A URL. */
  module: string | undefined;
  maxTasks: number;
  maxMemory: number;
  killGrace: number;
}

export interface Settings extends Pick<
  WorkerOptions,
  'queues' | 'labels' | 'release' | 'retiring' | 'prefetch' | 'codecs' | 'enqueueMiddleware'
> {
  /** As the application gave them. */
  options: WorkerOptions;
  endpoints: Endpoint[];
  tls: TlsSettings | undefined;
  token: TokenSource | undefined;
  name: string;
  concurrency: number;
  maxStuck: number;
  lease: number;
  drainGrace: number;
  logger: Logger;
  healthAddress: { host: string; port: number } | undefined;
  sandbox: SandboxSettings;
}

const sandboxShape: Shape<SandboxOptions> = { module: true, maxTasks: true, maxMemory: true, killGrace: true };
const shape: Shape<WorkerOptions> = {
  endpoint: true,
  tls: true,
  token: true,
  tokenFile: true,
  queues: true,
  concurrency: true,
  name: true,
  labels: true,
  release: true,
  retiring: true,
  lease: true,
  drainGrace: true,
  prefetch: true,
  maxStuck: true,
  codecs: true,
  enqueueMiddleware: true,
  log: true,
  logger: true,
  healthAddress: true,
  sandbox: sandboxShape,
};

export function checkCount(value: number | undefined, field: string, min: number, max = Infinity): void {
  if (value === undefined || ((Number.isInteger(value) || value === Infinity) && value >= min && value <= max)) return;
  const range = max === Infinity ? `an integer of at least ${min}` : `${min} to ${max}`;
  throw invalidField(field, `must be ${range}, got ${shown(value)}`);
}

export function toSettings(options: WorkerOptions): Settings {
  checkOptions(options, shape);
  const { queues, labels, prefetch, codecs, enqueueMiddleware, concurrency = 10, maxStuck = concurrency } = options;
  if (queues !== undefined && (!Array.isArray(queues) || queues.length === 0)) {
    throw invalidField('queues', `must be an array of at least one name, got ${shown(queues)}`);
  }
  for (const queue of queues ?? []) checkName(queue, 'queues');
  if (!isRecord(labels ?? {})) throw invalidField('labels', `must be an object of strings, got ${shown(labels)}`);
  checkCount(concurrency, 'concurrency', 1, 10_000);
  checkCount(maxStuck, 'maxStuck', 0, 10_000);
  checkCount(prefetch, 'prefetch', 0);
  checkCodecs(codecs);
  if (
    enqueueMiddleware !== undefined &&
    !(Array.isArray(enqueueMiddleware) && enqueueMiddleware.every((each) => typeof each === 'function'))
  ) {
    throw invalidField('enqueueMiddleware', `must be an array of functions, got ${shown(enqueueMiddleware)}`);
  }
  const endpoints = toEndpoints(options.endpoint);
  const tls = findTls(options);
  return {
    options: { ...options },
    queues,
    labels,
    ...toRelease(options),
    prefetch,
    codecs,
    enqueueMiddleware,
    concurrency,
    maxStuck,
    endpoints,
    tls,
    token: protectToken(findToken(options), endpoints, tls !== undefined || choosesPlaintext(options)),
    name: options.name ?? defaultName(process.argv[1] ?? 'node'),
    lease: toDuration(options.lease ?? 30_000, 'lease'),
    drainGrace: toDuration(options.drainGrace ?? 25_000, 'drainGrace'),
    logger: guarded(toLogger(options)),
    healthAddress: options.healthAddress === undefined ? undefined : toAddress(options.healthAddress),
    sandbox: toSandbox(options.sandbox ?? {}),
  };
}

export function defaultName(program: string): string {
  return `${basename(program)}@${hostname()}`;
}

function toRelease(options: WorkerOptions): Pick<Settings, 'release' | 'retiring'> {
  const { release = process.env['PENSTOCK_RELEASE']?.trim() ?? '', retiring = retiresByEnvironment() } = options;
  if (typeof release !== 'string' || !/^[!-~]{0,128}$/.test(release)) {
    const field = options.release === undefined ? 'PENSTOCK_RELEASE' : 'release';
    throw invalidField(field, `must be at most 128 printable ASCII characters without spaces, got ${shown(release)}`);
  }
  if (typeof retiring !== 'boolean') throw invalidField('retiring', `must be a boolean, got ${shown(retiring)}`);
  if (retiring && release === '')
    throw invalidField('retiring', 'requires a release; set the option release or PENSTOCK_RELEASE');
  return { release, retiring };
}

function retiresByEnvironment(): boolean {
  const text = process.env['PENSTOCK_RETIRING'] ?? '';
  if (/^(|0|1|false|true)$/i.test(text)) return /^(1|true)$/i.test(text);
  throw invalidField('PENSTOCK_RETIRING', `must be 1, true, 0 or false, got ${shown(text)}`);
}

function toDuration(span: Span, field: string): number {
  const millis = toMillis(span, field);
  if (millis < 0) throw invalidField(field, `must not be negative, got ${shown(span)}`);
  return millis;
}

function toLogger({ log, logger }: WorkerOptions): Logger {
  if (logger !== undefined) {
    if (log !== undefined) throw invalidField('logger', 'set log or logger, not both');
    if (logLevels.every((level) => typeof logger?.[level] === 'function')) return logger;
    throw invalidField('logger', `must have the methods ${logLevels.join(', ')}, as a pino logger does`);
  }
  const write = log ?? ((line: string): void => console.error(`penstock: ${line}`));
  if (typeof write !== 'function') throw invalidField('log', "must be a function; did you mean 'logger'?");
  return textLogger('warn', (line) => write(line));
}

function toAddress(address: string): Settings['healthAddress'] {
  const [, ipv6, host = ipv6, port] = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(address) ?? [];
  if (host !== undefined && Number(port) <= 65_535) return { host, port: Number(port) };
  throw invalidField('healthAddress', `must be host:port, such as 127.0.0.1:8081, got ${shown(address)}`);
}

function toSandbox({
  module,
  maxTasks = Infinity,
  maxMemory = Infinity,
  killGrace = 1000,
}: SandboxOptions): SandboxSettings {
  checkCount(maxTasks, 'sandbox.maxTasks', 1);
  const location = module?.toString();
  return {
    module: location === undefined || location.startsWith('file:') ? location : pathToFileURL(location).href,
    maxTasks,
    maxMemory: toBytes(maxMemory),
    killGrace: toDuration(killGrace, 'sandbox.killGrace'),
  };
}

function toBytes(size: number | string): number {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)([MG])iB$/.exec(String(size)) ?? [];
  const bytes = typeof size === 'number' ? size : Number(amount) * (unit === 'G' ? 2 ** 30 : 2 ** 20);
  if (bytes >= 2 ** 20) return bytes;
  throw invalidField(
    'sandbox.maxMemory',
    `must be at least 1 MiB, in bytes or as a string such as '512MiB' or '2GiB', got ${shown(size)}`,
  );
}
