// The token that a client or worker shows the broker.
import { closeSync, openSync, readSync } from 'node:fs';
import { resolve } from 'node:path';
import { invalidField } from '../errors';
import { isLoopback, type Endpoint } from './endpoint';
import { elapsed } from './pause';
import { TokenError, TokenFunction, type TokenListener } from './token_function';

export interface TokenOptions {
  /**
   * For a broker with an access file: the token, or a function that fetches one. The function's value is cached, and
   * renewed before it expires. Default: the file in `PENSTOCK_TOKEN_FILE`, or else `PENSTOCK_TOKEN`.
   */
  token?: string | (() => string | PromiseLike<string>) | undefined;
  /** Instead of `token`: a file that holds it, and that may be replaced while the program runs. */
  tokenFile?: string | undefined;
}

/** A token that was checked, and where a newer one may be found. Without `request`, another thread can be given it. */
export interface TokenSource {
  token: string;
  file: string | undefined;
  /** The application's function. `token` is empty then. */
  request?: (() => unknown) | undefined;
  /** The connections have no TLS, and the application has not chosen that. */
  loopbackOnly?: boolean;
}

const rule = '1 to 14,336 visible ASCII characters';
/** A token from the CLI, or a JWT. */
const usual = /^\s*(pst_[\w-]{43}|eyJ[\w-]+\.[\w-]+\.[\w-]+)\s*$/;
/** A longer file is something else, and is not read to its end. */
const fileBytes = 32 << 10;
/** How long a reading of the file counts. */
const freshTime = 1000;

/** What the options say, or else the environment; undefined: there is no token. */
export function findToken({ token, tokenFile }: TokenOptions): TokenSource | undefined {
  if (token !== undefined && tokenFile !== undefined) throw invalidField('token', 'set token or tokenFile, not both');
  if (typeof token === 'function') return { token: '', file: undefined, request: token };
  if (token !== undefined) return ofText(token, 'token');
  if (tokenFile !== undefined) return ofFile(tokenFile, 'tokenFile');
  const { PENSTOCK_TOKEN: text, PENSTOCK_TOKEN_FILE: file } = process.env;
  if (file) return ofFile(file, 'PENSTOCK_TOKEN_FILE');
  return text ? ofText(text, 'PENSTOCK_TOKEN') : undefined;
}

/** `mayLeave`: the connections have TLS, or the application has chosen plaintext. */
export function protectToken(
  source: TokenSource | undefined,
  endpoints: readonly Endpoint[],
  mayLeave: boolean,
): TokenSource | undefined {
  if (source === undefined || mayLeave) return source;
  const remote = endpoints.find((endpoint) => !isLoopback(endpoint));
  if (remote !== undefined) throw invalidField('tls', plaintextProblem(remote));
  return { ...source, loopbackOnly: true };
}

export function plaintextProblem({ text }: Endpoint): string {
  return `the token would travel to ${text} in plaintext; set PENSTOCK_TLS=1 (tls: true), or PENSTOCK_TLS=0 (tls: false) if the network encrypts the traffic`;
}

/** Follows a token's file or function. Its fields are private to the language, so that `console.log` does not find them. */
export class Token {
  #source: TokenSource;
  #readAt: number;
  readonly #function: TokenFunction | undefined;

  constructor(source: TokenSource, now = elapsed(), listener?: TokenListener) {
    this.#source = source;
    this.#readAt = now;
    const { request } = source;
    this.#function = request && new TokenFunction(async () => checkedValue(await request()), listener);
  }

  get function(): TokenFunction | undefined {
    return this.#function;
  }

  mayGoTo(endpoint: Endpoint): boolean {
    return this.#source.loopbackOnly !== true || isLoopback(endpoint);
  }

  /** Returns what a new call must wait for, if the function has no valid token. It rejects with a TokenError. */
  renew(): Promise<void> | undefined {
    return this.#function?.renew();
  }

  /** For a thread that gets the function's values from another one. */
  replace(token: string): void {
    this.#source = { ...this.#source, token };
  }

  /** For a new call: the file is read again if the last reading is old. */
  current(now = elapsed()): string {
    if (this.#function !== undefined) return this.#function.token;
    return now - this.#readAt > freshTime ? this.fresh(now) : this.#source.token;
  }

  /** For a stream that lasts: the file is read now. */
  fresh(now = elapsed()): string {
    if (this.#function !== undefined) return this.#function.token;
    this.#readAt = now;
    const { file } = this.#source;
    try {
      if (file !== undefined) this.#source = { ...this.#source, ...ofFile(file, 'tokenFile') };
    } catch {
      // Somebody may be replacing the file just now, and the last token is better than none.
    }
    return this.#source.token;
  }
}

function tokenIn(text: string): string | undefined {
  return /^\uFEFF?[ \t-\r]*([!-~]{1,14336})[ \t-\r]*$/.exec(text)?.[1];
}

function checkedValue(value: unknown): string {
  const token = typeof value === 'string' ? tokenIn(value) : undefined;
  if (token === undefined) throw new TokenError(`the token function must return a string of ${rule}`);
  return token;
}

function ofText(text: unknown, field: string): TokenSource {
  const token = typeof text === 'string' ? tokenIn(text) : undefined;
  if (token === undefined) throw invalidField(field, `must be a string of ${rule}`);
  return { token, file: undefined };
}

function ofFile(file: unknown, field: string): TokenSource {
  if (typeof file !== 'string') throw invalidField(field, 'must be a file path');
  let bytes: Buffer;
  try {
    bytes = readStart(file);
  } catch (error) {
    if (usual.test(file)) throw invalidField(field, 'expected a file path, got a token');
    throw invalidField(field, `cannot read ${file}: ${(error as NodeJS.ErrnoException).code}`, { cause: error });
  }
  const token = bytes.length > fileBytes ? undefined : tokenIn(bytes.toString());
  if (token === undefined) throw invalidField(field, `${file} must contain a token of ${rule}, and nothing else`);
  // The process may change its folder.
  return { token, file: resolve(file) };
}

function readStart(file: string): Buffer {
  const bytes = Buffer.alloc(fileBytes + 1);
  const descriptor = openSync(file, 'r');
  try {
    let size = 0;
    for (let more = 1; more > 0 && size < bytes.length; size += more) {
      more = readSync(descriptor, bytes, size, bytes.length - size, null);
    }
    return bytes.subarray(0, size);
  } finally {
    closeSync(descriptor);
  }
}
