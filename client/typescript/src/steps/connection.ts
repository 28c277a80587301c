// The connection on which a worker sends the step RPCs, output, files and cost reports of its handlers.
import { PenstockError } from '../errors';
import { Calls, isRefusedForNow } from '../rpc/calls';
import { Channel } from '../rpc/channel';
import type { Token } from '../rpc/token';
import { TokenError } from '../rpc/token_function';
import type { Method } from '../wire';
import type { Logger } from '../worker/logger';
import type { StepRequest } from '../worker/protocol';
import type { Settings } from '../worker/settings';

const callTimeout = 30_000;
const retryDelay = 100;
const tokenRetryDelay = 1000;

export class StepConnection {
  readonly #channel: Channel;
  readonly #calls: Calls;
  readonly #logger: Logger;

  /** Connects at the first request. */
  constructor({ endpoints, tls, logger }: Settings, token: Token | undefined) {
    this.#logger = logger;
    this.#channel = new Channel({
      endpoints,
      tls,
      token,
      reconnect: { min: 50, max: 2000 },
    });
    this.#calls = new Calls(this.#channel, false);
  }

  send({ path, bytes, holds }: StepRequest, signal: AbortSignal): Promise<Buffer> {
    const method: Method<Uint8Array, Buffer> = {
      path,
      encode: (w, request) => w.copy(request),
      decode: (r) => r.buffer,
    };
    return this.call(method, bytes, signal, holds);
  }

  /** All calls are idempotent, so they are retried until `signal` is aborted. */
  async call<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    signal: AbortSignal,
    waits = false,
  ): Promise<Response> {
    for (let logged = false; ;) {
      try {
        return await this.#calls.ask(method, request, { timeout: callTimeout, signal, waits });
      } catch (error) {
        if (error instanceof TokenError) {
          if (!logged) this.#logger.error({ reason: error.message }, `${error.message}; retrying`);
          logged = true;
          await this.#calls.sleep(tokenRetryDelay, signal);
          continue;
        }
        if (!(error instanceof PenstockError && (error.code === 'DEADLINE_EXCEEDED' || isRefusedForNow(error))))
          throw error;
        await this.#calls.sleep(error.retryAfter ?? retryDelay, signal);
      }
    }
  }

  close(): void {
    this.#calls.close();
    this.#channel.close();
  }
}
