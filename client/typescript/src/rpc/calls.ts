// Calls with one answer, repeated while the broker is away or busy.
import { PenstockError } from '../errors';
import { clearTimeout, setImmediate, setTimeout } from '../timers';
import { Reader, type Method } from '../wire';
import type { Channel } from './channel';
import { Gate } from './gate';
import { backoff, elapsed, RetryBudget } from './pause';
import type { Turn } from './route';
import { endedEarly, NotLeader } from './status';
import { Stops } from './stops';
import { messageWriter, sealMessage, type StreamEvents } from './stream';

export interface CallOptions {
  /** Milliseconds that the call may take. */
  timeout: number;
  signal?: AbortSignal | undefined;
  /** Not to be repeated once the broker may have heard it. */
  once?: boolean;
  /** It waits at the broker for something to happen, if it is not answered at once. */
  waits?: boolean;
}

/** Calls of a client that the broker looks into at a time. */
export const asksMost = 256;
/** A call that waits at the broker for longer costs it nothing any more. */
const lookTime = 100;

/** A busy broker that says when to come again. Nothing was done. */
export function isRefusedForNow(error: PenstockError): boolean {
  return error.code === 'RESOURCE_EXHAUSTED' && error.retryAfter !== undefined;
}

export class Calls {
  private readonly budget = new RetryBudget();
  private readonly stops = new Stops();

  constructor(
    private readonly channel: Channel,
    private readonly failFast: boolean,
    /** Of the whole client. */
    readonly gate = new Gate(asksMost),
  ) {}

  async ask<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions,
  ): Promise<Response> {
    const { signal } = options;
    signal?.throwIfAborted();
    const writer = messageWriter();
    method.encode(writer, request);
    const message = sealMessage(writer);
    const deadline = elapsed() + options.timeout;
    this.budget.onCall();
    this.channel.hold();
    try {
      const { route } = this.channel;
      const since = route.turn;
      let wasRefused = false;
      let inDoubt = false;
      for (let failures = 1; ; failures++) {
        if (!this.channel.connected) await this.connected(since, deadline, signal);
        let error: PenstockError;
        try {
          if (!this.gate.tryEnter()) await this.place(deadline, signal);
          if (!this.channel.connected) {
            // The connection was lost, or the route moved on, while the call waited at the gate.
            this.gate.leave();
            continue;
          }
          const bytes = await this.once(method.path, message, deadline - elapsed(), options);
          if (wasRefused) this.budget.onTaken();
          return method.decode(new Reader(bytes), bytes.length);
        } catch (thrown) {
          if (!(thrown instanceof PenstockError)) throw thrown;
          error = thrown;
        }
        const refused = isRefusedForNow(error);
        if (wasRefused && !refused) this.budget.onTaken();
        wasRefused = refused;
        const notLeader = error instanceof NotLeader;
        const away = notLeader || (error.code === 'UNAVAILABLE' && !options.once);
        if (!(refused || away) || (this.failFast && (refused || route.triedAll(since)))) {
          throw notLeader && inDoubt
            ? new PenstockError(error.code, `${error.message}; the outcome is unknown`)
            : error;
        }
        inDoubt ||= away && !notLeader;
        const usual = backoff(this.channel.options.reconnect, failures);
        let wait = (error.retryAfter ?? 0) + (away ? route.pause(usual, elapsed()) : usual);
        do {
          if (elapsed() + wait >= deadline) throw refused ? error : late(error);
          await this.sleep(wait, signal);
          wait = this.budget.untilNext();
        } while (refused && !this.budget.take(elapsed()));
      }
    } finally {
      this.channel.release();
    }
  }

  sleep(millis: number, signal: AbortSignal | undefined): Promise<void> {
    return this.stops.sleep(millis, signal);
  }

  /** Waits for a connection; with fail-fast only for one attempt at each address. */
  private async connected(since: Turn, deadline: number, signal: AbortSignal | undefined): Promise<void> {
    while (!this.channel.connected) {
      try {
        await this.stops.within(() => this.channel.ready(), deadline - elapsed(), signal);
      } catch (error) {
        const away = error instanceof PenstockError && error.code !== 'CANCELLED' && !signal?.aborted;
        if (!away || (this.failFast && this.gaveUp(since, deadline))) throw error;
        if (elapsed() >= deadline) throw late(this.channel.failure ?? error);
        await this.sleep(Math.min(this.channel.pauseLeft() + 1, Math.max(0, deadline - elapsed())), signal);
      }
    }
  }

  private gaveUp(since: Turn, deadline: number): boolean {
    return this.channel.route.triedAll(since) || elapsed() >= deadline;
  }

  /** Waits for a place at the gate. */
  private place(deadline: number, signal: AbortSignal | undefined): Promise<void> {
    return this.stops.run(signal, (resolve, reject) => {
      const late = (): void => reject(new PenstockError('DEADLINE_EXCEEDED', 'too many calls are in flight'));
      const timer = setTimeout(late, deadline - elapsed());
      const forget = this.gate.wait(resolve);
      return () => {
        clearTimeout(timer);
        forget();
      };
    });
  }

  /** One call, made by whoever is in the gate, which it leaves. */
  private async once(path: string, message: Buffer, timeout: number, options: CallOptions): Promise<Buffer> {
    let inside = true;
    const leave = (): void => {
      if (inside) this.gate.leave();
      inside = false;
    };
    const looked = options.waits ? setTimeout(leave, lookTime) : undefined;
    try {
      return await this.send(path, message, timeout, options.signal);
    } finally {
      clearTimeout(looked);
      leave();
    }
  }

  private send(path: string, message: Buffer, timeout: number, signal: AbortSignal | undefined): Promise<Buffer> {
    return this.stops.run(signal, (resolve, reject) => {
      let answer: Buffer | undefined;
      const events: StreamEvents = {
        message: (bytes) => (answer = bytes),
        end: (error) => {
          if (error === undefined && answer !== undefined) resolve(answer);
          else reject(error ?? endedEarly());
        },
      };
      const stream = this.channel.open(path, events, timeout);
      const { liveness } = this.channel;
      const late = (): void => {
        if (answer === undefined) liveness.timedOut(timeout);
        stream.cancel(new PenstockError('DEADLINE_EXCEEDED', 'timed out waiting for the broker'));
      };
      // An answer that came while the process was busy is read first.
      const timer = setTimeout(() => setImmediate(late), timeout);
      stream.send(message);
      stream.halfClose();
      return () => {
        clearTimeout(timer);
        stream.cancel();
      };
    });
  }

  close(): void {
    this.stops.close(gone());
  }
}

export function gone(): PenstockError {
  return new PenstockError('CANCELLED', 'the client was closed; the outcome is unknown');
}

function late(why: PenstockError): PenstockError {
  return new PenstockError('DEADLINE_EXCEEDED', why.message, { cause: why });
}
