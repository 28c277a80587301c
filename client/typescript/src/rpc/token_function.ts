// Caches the token of an application's function, and renews it before it expires.
import { PenstockError } from '../errors';
import { clearInterval, clearTimeout, setInterval, setTimeout, wallTime } from '../timers';
import { elapsed } from './pause';

/** The token function has failed, so the call was not sent. */
export class TokenError extends PenstockError {
  constructor(message: string, cause?: unknown) {
    super('UNAUTHENTICATED', message, { cause });
  }
}

/** The broker has rejected a cached token. The call is retried as after a disconnect, with a new one. */
export class TokenReplaced extends PenstockError {
  constructor(rejection: PenstockError) {
    super('UNAVAILABLE', `the cached token was rejected and is being renewed: ${rejection.message}`);
  }
}

export interface TokenListener {
  renewed?(token: string): void;
  /** A renewal has failed for which no call was waiting. */
  failed(reason: string): void;
}

const standardError: TokenListener = {
  failed: (reason) => console.error(`penstock: ${reason}; retrying in the background`),
};

/** The function is invoked at most once in this many milliseconds. */
const interval = 1000;
/** An invocation that never returns must not block all later ones. */
const timeout = 30_000;
const assumedLifetime = 60_000;
/** A token is not sent this close to its expiry, because the call takes time and clocks differ. */
const margin = 10_000;
/** Between background attempts when no valid token is left. */
const retryDelay = 10_000;

/** Its fields are private to the language, so that `console.log` does not find the token. */
export class TokenFunction {
  readonly #fetch: () => Promise<string>;
  readonly #listener: TokenListener;
  readonly #now: () => number;
  #token = '';
  #receivedAt = -Infinity;
  #renewAt = Infinity;
  #usableUntil = -Infinity;
  #failedAt = -Infinity;
  #reported = '';
  #renewal: Promise<void> | undefined;

  constructor(fetch: () => Promise<string>, listener = standardError, now = elapsed) {
    this.#fetch = fetch;
    this.#listener = listener;
    this.#now = now;
  }

  /** The last value, which may have expired. */
  get token(): string {
    return this.#token;
  }

  /** Whether the function may have a newer token by now. */
  get isReused(): boolean {
    return this.#now() - this.#receivedAt >= interval;
  }

  /** Returns what a new call must wait for, if there is no valid token. It rejects with a TokenError. */
  renew(): Promise<void> | undefined {
    if (this.#now() >= this.#usableUntil) return this.#start();
    this.#refresh();
    return undefined;
  }

  /** The broker has rejected this token. */
  discard(token: string): void {
    if (token === this.#token) this.#usableUntil = Math.min(this.#usableUntil, this.#receivedAt + interval);
  }

  /** Like `discard`, and renews the token in the background. */
  replace(token: string): void {
    if (token !== this.#token) return;
    this.discard(token);
    this.#renewAt = Math.min(this.#renewAt, this.#usableUntil);
    this.#refresh();
  }

  /** Renews the token also while no calls are made. */
  keepFresh(signal: AbortSignal): void {
    const timer = setInterval(() => (signal.aborted ? clearInterval(timer) : this.#refresh()), interval).unref();
  }

  #refresh(): void {
    if (this.#renewal !== undefined || this.#now() < this.#renewAt) return;
    this.#start().catch((error: unknown) => {
      const { message } = error as TokenError;
      if (message !== this.#reported) this.#listener.failed((this.#reported = message));
    });
  }

  #start(): Promise<void> {
    return (this.#renewal ??= this.#invoke().finally(() => (this.#renewal = undefined)));
  }

  async #invoke(): Promise<void> {
    const pause = this.#failedAt + interval - this.#now();
    if (pause > 0) await new Promise<void>((resolve) => setTimeout(resolve, pause));
    let timer: NodeJS.Timeout | undefined;
    try {
      this.#token = await new Promise((resolve, reject) => {
        timer = setTimeout(() => reject(new Error(`no result after ${timeout / 1000} s`)), timeout).unref();
        this.#fetch().then(resolve, reject);
      });
    } catch (error) {
      this.#failedAt = this.#now();
      const left = this.#usableUntil - this.#failedAt;
      this.#renewAt = this.#failedAt + (left > 0 ? Math.max(left / 2, interval) : retryDelay);
      if (error instanceof TokenError) throw error;
      const cause = error instanceof Error ? error.message : String(error);
      throw new TokenError(`the token function failed: ${cause}`, error);
    } finally {
      clearTimeout(timer);
    }
    const lifetime = lifetimeOf(this.#token);
    this.#receivedAt = this.#now();
    this.#renewAt = this.#receivedAt + Math.max(lifetime / 2, interval);
    this.#usableUntil = this.#receivedAt + Math.max(lifetime - Math.min(lifetime / 10, margin), interval);
    this.#reported = '';
    this.#listener.renewed?.(this.#token);
  }
}

/** The milliseconds until a JWT expires. If this clock says that it has expired, the broker decides. */
function lifetimeOf(token: string): number {
  try {
    const payload = Buffer.from(token.split('.')[1] ?? '', 'base64url').toString();
    const { exp, iat = 0 } = JSON.parse(payload) as { exp: number; iat?: number };
    // `iat` corrects a local clock that is behind.
    const lifetime = exp * 1000 - Math.max(wallTime(), iat * 1000);
    return lifetime > 0 ? lifetime : assumedLifetime;
  } catch {
    return assumedLifetime;
  }
}
