// Gives the session's thread the values of the token function, which only the main thread can call.
import { TokenError } from '../rpc/token';
import { clearTimeout, setTimeout } from '../timers';

/** Well within the broker's grace period for a session. */
const patience = 500;

export class TokenRelay {
  #last: string | undefined;
  #waiter: { resolve: (token: string) => void; reject: (error: Error) => void } | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(private readonly ask: () => void) {}

  /** A slow function or a blocked event loop must not cost the session, so the last token is tried meanwhile. */
  readonly request = (): Promise<string> =>
    new Promise((resolve, reject) => {
      if (this.#waiter === undefined) this.ask();
      this.#waiter = { resolve, reject };
      const last = this.#last;
      if (last !== undefined) this.#timer = setTimeout(() => resolve(last), patience).unref();
    });

  onResponse({ token, problem }: { token?: string; problem?: string }): void {
    clearTimeout(this.#timer);
    this.#last = token ?? this.#last;
    if (token === undefined) this.#waiter?.reject(new TokenError(problem!));
    else this.#waiter?.resolve(token);
    this.#waiter = undefined;
  }
}
