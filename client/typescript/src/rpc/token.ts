// The token that a client or worker shows the broker.
import { closeSync, openSync, readSync } from 'node:fs';
import { resolve } from 'node:path';
import { invalidField } from '../errors';
import { elapsed } from './pause';

export interface TokenOptions {
  /** For a broker with an access file. Default: the file in `PENSTOCK_TOKEN_FILE`, or else `PENSTOCK_TOKEN`. */
  token?: string | undefined;
  /** Instead of `token`: a file that holds it, and that may be replaced while the program runs. */
  tokenFile?: string | undefined;
}

/** A token that was checked, and where a newer one may be found. It is plain data, which another thread can be given. */
export interface TokenSource {
  token: string;
  file: string | undefined;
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
  if (token !== undefined) return ofText(token, 'token');
  if (tokenFile !== undefined) return ofFile(tokenFile, 'tokenFile');
  const { PENSTOCK_TOKEN: text, PENSTOCK_TOKEN_FILE: file } = process.env;
  if (file) return ofFile(file, 'PENSTOCK_TOKEN_FILE');
  return text ? ofText(text, 'PENSTOCK_TOKEN') : undefined;
}

/** Follows a token's file. Its fields are private to the language, so that `console.log` does not find them. */
export class Token {
  #source: TokenSource;
  #readAt: number;

  constructor(source: TokenSource, now = elapsed()) {
    this.#source = source;
    this.#readAt = now;
  }

  /** For a new call: the file is read again if the last reading is old. */
  current(now = elapsed()): string {
    return now - this.#readAt > freshTime ? this.fresh(now) : this.#source.token;
  }

  /** For a stream that lasts: the file is read now. */
  fresh(now = elapsed()): string {
    this.#readAt = now;
    const { file } = this.#source;
    try {
      if (file !== undefined) this.#source = ofFile(file, 'tokenFile');
    } catch {
      // Somebody may be replacing the file just now, and the last token is better than none.
    }
    return this.#source.token;
  }
}

function tokenIn(text: string): string | undefined {
  return /^\uFEFF?[ \t-\r]*([!-~]{1,14336})[ \t-\r]*$/.exec(text)?.[1];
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
  const token = bytes.length > fileBytes ? undefined : tokenIn(textOf(bytes));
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

/** PowerShell writes UTF-16, with a byte order mark. */
function textOf(bytes: Buffer): string {
  const mark = bytes.length % 2 === 0 ? bytes.toString('hex', 0, 2) : '';
  if (mark === 'feff') return bytes.swap16().toString('utf16le');
  return bytes.toString(mark === 'fffe' ? 'utf16le' : 'utf8');
}
