// One call of gRPC over Node's own HTTP/2.
import { constants, type ClientHttp2Stream, type IncomingHttpHeaders } from 'node:http2';
import { PenstockError } from '../errors';
import { Writer } from '../wire';
import { httpError, trailersError } from './status';

const prefixBytes = 5;
const receivedMax = 64 << 20;

/** What a stream tells. After `end` it says no more. */
export interface StreamEvents {
  message: (bytes: Buffer) => void;
  /** A follower forwarded the call to the leader at this address. */
  leaderHint?: (leader: string) => void;
  /** Undefined: the broker ended the call with OK. */
  end: (error: PenstockError | undefined) => void;
}

/** A writer whose first bytes are left for the length that gRPC wants before a message. */
export function messageWriter(size?: number): Writer {
  const writer = new Writer(size, true);
  writer.pos = prefixBytes;
  return writer;
}

/** The message in such a writer, ready to be sent. */
export function sealMessage(writer: Writer): Buffer {
  const bytes = writer.written();
  bytes[0] = 0;
  bytes.writeUInt32BE(bytes.length - prefixBytes, 1);
  return bytes;
}

export type Stream = Pick<Http2Stream, keyof Http2Stream>;

/** One call: messages go and come until either side ends it. */
export class Http2Stream {
  /** This side ended the call. */
  cancelled = false;
  private rest: Buffer[] = [];
  private restBytes = 0;
  private wanted = 0;
  private ended = false;
  private ignoresBody = false;
  private trailers: PenstockError | undefined | null = null;

  constructor(
    private readonly stream: ClientHttp2Stream,
    private readonly events: StreamEvents,
  ) {
    stream.on('response', (headers) => {
      if (headers['grpc-status'] !== undefined) {
        this.trailers = trailersError(headers);
        this.ignoresBody = true;
      } else if (headers[':status'] !== 200 || !headers['content-type']?.startsWith('application/grpc')) {
        // The body is a proxy's error page, not a message.
        this.cancel(httpError(headers[':status'] ?? 0));
      }
    });
    stream.on('trailers', (headers: IncomingHttpHeaders) => {
      const leader = headers['penstock-leader'];
      if (typeof leader === 'string') events.leaderHint?.(leader);
      this.trailers = trailersError(headers);
    });
    // A proxy may end the response without resetting the request, which would leave the stream half open.
    stream.on('end', () => {
      if (!stream.writableFinished) stream.destroy();
    });
    stream.on('data', (chunk: Buffer) => this.take(chunk));
    stream.on('error', (error: Error) =>
      this.finish(this.trailers ?? new PenstockError('UNAVAILABLE', error.message, { cause: error })),
    );
    stream.on('close', () => {
      if (this.trailers !== null) return this.finish(this.trailers);
      const reset = stream.rstCode;
      const busy = reset === constants.NGHTTP2_ENHANCE_YOUR_CALM;
      const why = busy
        ? 'the broker is temporarily out of memory for requests'
        : 'the connection to the broker was lost';
      this.finish(new PenstockError('UNAVAILABLE', why));
    });
  }

  /** Whether the stream would rather not be given more until `drain`. */
  get full(): boolean {
    return this.stream.writableNeedDrain;
  }

  onDrain(drain: () => void): void {
    this.stream.on('drain', drain);
  }

  /** `sent` is called when the message was handed to the operating system, or never will be. */
  send(message: Buffer, sent?: () => void): void {
    if (!this.ended) this.stream.write(message, sent);
    else sent?.();
  }

  /** Reads no more until `resume`; the broker notices, in time. */
  pause(): void {
    this.stream.pause();
  }

  resume(): void {
    this.stream.resume();
  }

  halfClose(): void {
    this.stream.end();
  }

  /** Ends the call, if it has not ended; `end` is told why. */
  cancel(why?: PenstockError): void {
    if (this.ended) return;
    this.cancelled = true;
    this.stream.close(constants.NGHTTP2_CANCEL);
    this.finish(why);
  }

  private finish(error: PenstockError | undefined): void {
    if (this.ended) return;
    this.ended = true;
    this.events.end(error);
  }

  private take(chunk: Buffer): void {
    if (this.ended || this.ignoresBody) return;
    if (this.restBytes > 0) {
      this.rest.push(chunk);
      this.restBytes += chunk.length;
      if (this.restBytes < this.wanted) return;
      chunk = Buffer.concat(this.rest, this.restBytes);
      this.rest = [];
      this.restBytes = 0;
    }
    let at = 0;
    this.wanted = prefixBytes;
    while (chunk.length - at >= prefixBytes && !this.ended) {
      const size = chunk.readUInt32BE(at + 1);
      if (size > receivedMax || chunk[at] !== 0) {
        return this.cancel(new PenstockError('INTERNAL', `the response is malformed or too large (${size} bytes)`));
      }
      this.wanted = prefixBytes + size;
      if (chunk.length - at < this.wanted) break;
      this.events.message(chunk.subarray(at + prefixBytes, at + this.wanted));
      at += this.wanted;
      this.wanted = prefixBytes;
    }
    if (at < chunk.length) {
      this.rest = [chunk.subarray(at)];
      this.restBytes = chunk.length - at;
    }
  }
}
