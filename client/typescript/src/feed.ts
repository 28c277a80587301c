// Reads what a broker streams, and opens the stream anew when the broker was away.
import { PenstockError } from './errors';
import { gone, isRefusedForNow } from './rpc/calls';
import type { Channel } from './rpc/channel';
import { backoff } from './rpc/pause';
import { onAbort, Stops } from './rpc/stops';
import { messageWriter, sealMessage, type Stream } from './rpc/stream';
import { Reader, type Method } from './wire';

/** So many messages may wait for the reader; then the broker is told to wait, too. */
const unreadMax = 16;

export interface Told<Response> {
  response: Response;
  /** It is the first after the broker was away. */
  again: boolean;
}

export class Feeds {
  private readonly closing = new AbortController();
  private readonly stops = new Stops();

  constructor(private readonly failFast: boolean) {}

  close(): void {
    this.closing.abort(gone());
  }

  /** `request` is called for each attempt. */
  async *read<Request, Response>(
    method: Method<Request, Response>,
    request: () => Request,
    signal: AbortSignal | undefined,
    channel: Channel,
  ): AsyncGenerator<Told<Response>, void, undefined> {
    const stop = AbortSignal.any(signal === undefined ? [this.closing.signal] : [signal, this.closing.signal]);
    stop.throwIfAborted();
    channel.hold();
    try {
      const since = channel.route.turn;
      let heardBefore = false;
      for (let failures = 1; ; failures++) {
        stop.throwIfAborted();
        const writer = messageWriter();
        method.encode(writer, request());
        const message = sealMessage(writer);
        let heard = false;
        try {
          if (!channel.connected) await this.stops.within(() => channel.ready(), Infinity, stop);
          stop.throwIfAborted();
          for await (const bytes of this.messages(channel, method.path, message, stop)) {
            yield { response: method.decode(new Reader(bytes), bytes.length), again: heardBefore && !heard };
            heard = true;
          }
        } catch (error) {
          stop.throwIfAborted();
          if (!(error instanceof PenstockError)) throw error;
          // All readers reconnect at once after an outage, which can overload the broker.
          const isOverloaded = heardBefore && isRefusedForNow(error);
          // The call has no deadline, so DEADLINE_EXCEEDED is a proxy's limit.
          if (!isOverloaded && !['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code)) throw error;
          if (this.failFast && !heard && !heardBefore && channel.route.triedAll(since)) throw error;
        }
        if (heard) failures = 1;
        heardBefore ||= heard;
        const wait = channel.pause(backoff(channel.options.reconnect, failures));
        await this.stops.sleep(wait, stop);
      }
    } finally {
      channel.release();
    }
  }

  /** The messages of one call, until the broker ends it. */
  private async *messages(
    channel: Channel,
    path: string,
    request: Buffer,
    stop: AbortSignal,
  ): AsyncGenerator<Buffer, void, undefined> {
    const unread: Buffer[] = [];
    let ended = false;
    let failure: PenstockError | undefined;
    let wake = (): void => undefined;
    const stream: Stream = channel.open(path, {
      message: (bytes) => {
        // The message shares its bytes with others, which the reader may keep for long.
        if (unread.push(Buffer.from(bytes)) >= unreadMax) stream.pause();
        wake();
      },
      end: (error) => {
        ended = true;
        failure = error;
        wake();
      },
    });
    const cancel = (): void => stream.cancel(gone());
    onAbort(stop, cancel);
    stream.send(request);
    stream.halfClose();
    try {
      while (true) {
        const next = unread.shift();
        if (next !== undefined) {
          if (unread.length === 0) stream.resume();
          yield next;
        } else if (ended) {
          if (failure !== undefined) throw failure;
          return;
        } else {
          await new Promise<void>((resolve) => (wake = resolve));
        }
      }
    } finally {
      stop.removeEventListener('abort', cancel);
      if (!ended) cancel();
    }
  }
}
