// TLS settings from options or the environment. Files are read for each connection, so renewal needs no restart.
import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import tls, { type ConnectionOptions, type SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { invalidField, shown } from '../errors';
import { shared } from '../identity';
import { checkOptions } from '../options';
import { toEndpoints, type TlsOptions } from './endpoint';

/** Validated settings. They are plain data, which a worker passes to its thread. */
export interface TlsSettings extends TlsOptions {
  /** Files with the system's root certificates; only without a CA. */
  rootFiles?: string[];
}

/** The endpoints of this process's test brokers without TLS. Their clients ignore the TLS variables. */
export const plaintextEndpoints = shared('plaintextEndpoints', () => new Set<string>());

const pems = ['ca', 'cert', 'key'] as const;
type Pem = (typeof pems)[number];

/** Further options of `tls.connect`, which are passed through. */
const nodeOptions = [
  'checkServerIdentity',
  'ciphers',
  'crl',
  'ecdhCurve',
  'maxVersion',
  'minVersion',
  'passphrase',
  'pfx',
  'rejectUnauthorized',
  'secureContext',
  'secureOptions',
  'secureProtocol',
  'sigalgs',
] as const;

/** Debian, Red Hat, SUSE, and Alpine or macOS. */
const systemBundles = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/** The settings of the option `tls`, or else of the environment. Undefined means plaintext. */
export function findTls(options: {
  tls?: boolean | TlsOptions | undefined;
  endpoint?: string | readonly string[] | undefined;
}): TlsSettings | undefined {
  if (options.tls === false) return undefined;
  if (options.tls === undefined || options.tls === null) {
    const isTestBroker = toEndpoints(options.endpoint).every(({ text }) => plaintextEndpoints.has(text));
    return isTestBroker ? undefined : fromEnvironment();
  }
  const given: TlsOptions & ConnectionOptions = options.tls === true ? {} : options.tls;
  checkOptions(given, [...pems, 'caFile', 'certFile', 'keyFile', 'servername', ...nodeOptions], 'tls');
  return validated(given, (pem) => `tls.${pem}${given[pem] === undefined ? 'File' : ''}`);
}

/** Whether the option or the environment turns TLS off, as opposed to not mentioning it. */
export function choosesPlaintext({ tls }: { tls?: boolean | TlsOptions | undefined }): boolean {
  return tls === false || /^(0|false)$/i.test(process.env['PENSTOCK_TLS'] ?? '');
}

function fromEnvironment(): TlsSettings | undefined {
  const variable = (suffix: string): string | undefined => process.env[`PENSTOCK_TLS${suffix}`] || undefined;
  const enabled = variable('')?.toLowerCase();
  if (enabled === '0' || enabled === 'false') return undefined;
  if (enabled !== undefined && enabled !== '1' && enabled !== 'true') {
    throw invalidField('PENSTOCK_TLS', `must be 1, true, 0 or false, got ${shown(enabled)}`);
  }
  const given = {
    caFile: variable('_CA'),
    certFile: variable('_CERT'),
    keyFile: variable('_KEY'),
    servername: variable('_SERVER_NAME'),
  };
  if (enabled === undefined && !Object.values(given).some(Boolean)) return undefined;
  return validated(given, (pem) => `PENSTOCK_TLS_${pem.toUpperCase()}`);
}

function validated(given: TlsOptions, fieldOf: (pem: Pem) => string): TlsSettings {
  const has = (pem: Pem): boolean => (given[pem] ?? given[`${pem}File`]) !== undefined;
  if (has('cert') && !has('key')) throw invalidField(fieldOf('key'), `is required with ${fieldOf('cert')}`);
  if (has('key') && !has('cert')) throw invalidField(fieldOf('cert'), `is required with ${fieldOf('key')}`);
  const settings: TlsSettings = { ...given };
  for (const pem of pems) {
    const [content, file] = [given[pem], given[`${pem}File`]];
    if (typeof content === 'string' && content !== '' && !isPem(content)) {
      throw invalidField(fieldOf(pem), `must be PEM data; for a path use tls.${pem}File`);
    }
    if (file === undefined) continue;
    if (content !== undefined) throw invalidField(fieldOf(pem), `set ${pem} or ${pem}File, not both`);
    if (typeof file !== 'string' || isPem(file)) throw invalidField(fieldOf(pem), 'must be the path of a PEM file');
    readPem(file, fieldOf(pem));
    // The process may change its working directory.
    settings[`${pem}File`] = resolve(file);
  }
  if (!has('ca')) {
    const { SSL_CERT_FILE: bundle, NODE_EXTRA_CA_CERTS: extra } = process.env;
    const files = [bundle || systemBundles.find(existsSync), extra];
    settings.rootFiles = files.flatMap((file) => (file && existsSync(file) ? [resolve(file)] : []));
  }
  return settings;
}

const isPem = (text: string): boolean => text.includes('-----BEGIN ');

function readPem(file: string, field: string): string {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    throw invalidField(field, `cannot read ${file}: ${(error as NodeJS.ErrnoException).code}`, { cause: error });
  }
  if (!isPem(text)) throw invalidField(field, `${file} contains no PEM data`);
  return text;
}

/** Parsing all root certificates blocks the event loop, so a context is reused until its input changes. */
const contexts = new WeakMap<TlsSettings, { input: ConnectionOptions; secureContext: SecureContext }>();

/** The options for one connection. Throws if a file is unreadable or the key does not match the certificate. */
export function connectOptions(settings: TlsSettings): ConnectionOptions {
  const input: ConnectionOptions = { ...settings };
  for (const pem of pems) {
    const file = settings[`${pem}File`];
    if (file !== undefined) input[pem] = readPem(file, `tls.${pem}File`);
  }
  if (settings.rootFiles) input.ca = [...nodeRoots(), ...settings.rootFiles.map((file) => readFileSync(file, 'utf8'))];
  let cached = contexts.get(settings);
  if (cached === undefined || !isDeepStrictEqual(cached.input, input)) {
    cached = { input, secureContext: tls.createSecureContext(input) };
    contexts.set(settings, cached);
  }
  return { secureContext: cached.secureContext, ...input };
}

function nodeRoots(): string[] {
  return [...tls.getCACertificates('default'), ...tls.getCACertificates('system')];
}
