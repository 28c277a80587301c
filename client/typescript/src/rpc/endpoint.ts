import { BlockList, isIP } from 'node:net';
import { invalidField, PenstockError, shown } from '../errors';

/** PEM data as `tls.connect` takes it, or the paths of PEM files. */
export interface TlsOptions {
  /** Authorities that the broker's certificate is checked with. Default: the system's and Node's roots. */
  ca?: string | Buffer;
  /** Our own certificate, for a broker that asks for one; with `key`. */
  cert?: string | Buffer;
  key?: string | Buffer;
  /** Files instead of `ca`, `cert` and `key`. They are reread at each reconnect. */
  caFile?: string;
  certFile?: string;
  keyFile?: string;
  /** The name in the broker's certificate, if it is not the host of the endpoint. */
  servername?: string;
}

export interface Endpoint {
  host: string;
  port: number;
  /** As it is shown in messages. */
  text: string;
}

export const defaultEndpoint = '127.0.0.1:7420';

/** Undefined: the text is no host:port. */
export function readEndpoint(text: string): Endpoint | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:/\s]+)):(\d{1,5})$/.exec(text);
  const port = Number(match?.[3]);
  return match === null || port < 1 || port > 65535 ? undefined : { host: (match[1] ?? match[2])!, port, text };
}

/** The brokers' addresses: what was given, `PENSTOCK_ENDPOINT`, or the default. Commas, semicolons or blanks part them. */
export function toEndpoints(given: string | readonly string[] | undefined): Endpoint[] {
  const all = given ?? (process.env['PENSTOCK_ENDPOINT'] || defaultEndpoint);
  const entries = [all]
    .flat()
    .flatMap((text: unknown) => (typeof text === 'string' ? (text.match(/[^,;\s]+/g) ?? []) : [text]));
  return [...new Set<unknown>(entries.length > 0 ? entries : [all])].map((entry) => {
    const endpoint = typeof entry === 'string' ? readEndpoint(entry) : undefined;
    if (endpoint !== undefined) return endpoint;
    const field = given === undefined ? 'PENSTOCK_ENDPOINT' : 'endpoint';
    throw invalidField(field, `must be host:port, such as ${defaultEndpoint}, got ${shown(entry)}`);
  });
}

/** Resolves no names. The unspecified address also reaches only this machine. */
export function isLoopback({ host }: Endpoint): boolean {
  const version = isIP(host);
  if (version === 0) return host.toLowerCase() === 'localhost';
  const local = new BlockList();
  local.addSubnet('127.0.0.0', 8);
  local.addAddress('0.0.0.0');
  local.addSubnet('::', 127, 'ipv6');
  return local.check(host, version === 4 ? 'ipv4' : 'ipv6');
}

/** Why there is no connection, in words that say what to do. */
export function explainFailure(
  error: NodeJS.ErrnoException | undefined,
  endpoint: Endpoint,
  tls: boolean,
): PenstockError {
  const code = error?.code ?? '';
  let why = error?.message || 'unexpected end of stream';
  if (code === 'ECONNREFUSED') why = 'connection refused';
  else if (code === 'ENOTFOUND') why = `cannot resolve host ${endpoint.host}`;
  else if (/WRONG_VERSION_NUMBER|PACKET_LENGTH/.test(code))
    why = 'the server does not use TLS; check the tls option and the PENSTOCK_TLS variables';
  else if (/CERT|SIGNATURE|ISSUER/.test(code))
    why = `certificate verification failed: ${why} (check tls.ca or PENSTOCK_TLS_CA)`;
  else if (!tls && (error === undefined || /ECONNRESET|ERR_HTTP2|EPROTO/.test(code))) {
    why = `the server closed the connection (${why}); check that it is a broker and whether it requires TLS`;
  }
  return new PenstockError('UNAVAILABLE', `no connection to the broker at ${endpoint.text}: ${why}`, { cause: error });
}
