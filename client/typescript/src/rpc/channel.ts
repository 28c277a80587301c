// gRPC over Node's own HTTP/2: one connection for many calls.
import {
  connect,
  constants,
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type IncomingHttpHeaders,
} from 'node:http2';
import { PenstockError } from '../errors';
import { Writer } from '../wire';
import { explainFailure, type Endpoint, type TlsOptions } from './endpoint';
import { backoff, elapsed, type Bounds } from './pause';
import { trailersError } from './status';
import type { Token } from './token';

const prefixBytes = 5;
const connectTime = 10_000;
const pingTime = 10_000;
const receivedMax = 64 << 20;

export interface ChannelOptions {
  endpoint: Endpoint;
  tls: TlsOptions | undefined;
  token: Token | undefined;
  reconnect: Bounds;
}

/** What a stream tells. After `end` it says no more. */
export interface StreamEvents {
  message: (bytes: Buffer) => void;
  /** Undefined: the broker ended the call with OK. */
  end: (error: PenstockError | undefined) => void;
}

/** A writer whose first bytes are left for the length that gRPC wants before a message. */
export function messageWriter(size?: number): Writer {
  const writer = new Writer(size);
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

/** One call: messages go and come until either side ends it. */
export class Stream {
  private rest: Buffer[] = [];
  private restBytes = 0;
  private wanted = 0;
  private ended = false;
  private trailers: PenstockError | undefined | null = null;

  constructor(
    private readonly stream: ClientHttp2Stream,
    private readonly events: StreamEvents,
  ) {
    stream.on('response', (headers) => {
      if (headers['grpc-status'] !== undefined) this.trailers = trailersError(headers);
      else if (headers[':status'] !== 200) {
        this.trailers = new PenstockError(
          'UNAVAILABLE',
          `a server that is no broker answers HTTP ${headers[':status']}`,
        );
      }
    });
    stream.on('trailers', (headers: IncomingHttpHeaders) => (this.trailers = trailersError(headers)));
    stream.on('data', (chunk: Buffer) => this.take(chunk));
    stream.on('error', (error: Error) =>
      this.finish(new PenstockError('UNAVAILABLE', error.message, { cause: error })),
    );
    stream.on('close', () => {
      if (this.trailers !== null) return this.finish(this.trailers);
      const reset = stream.rstCode;
      const busy = reset === constants.NGHTTP2_ENHANCE_YOUR_CALM;
      const why = busy ? 'the broker has no memory for the call just now' : 'the connection to the broker broke';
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
    this.stream.close(constants.NGHTTP2_CANCEL);
    this.finish(why);
  }

  private finish(error: PenstockError | undefined): void {
    if (this.ended) return;
    this.ended = true;
    this.events.end(error);
  }

  private take(chunk: Buffer): void {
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
        return this.cancel(new PenstockError('INTERNAL', `the answer is no message, or has ${size} bytes`));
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

/**
 * Connects when a call asks for it, and again after a pause when that failed. The process lives on while a call is under
 * way (`hold`), and not for the sake of an idle connection.
 */
export class Channel {
  private session: ClientHttp2Session | undefined;
  private connecting: Promise<ClientHttp2Session> | undefined;
  private attempt: ClientHttp2Session | undefined;
  private failures = 0;
  private retryAt = -Infinity;
  private lastError: PenstockError | undefined;
  private holds = 0;
  private closed = false;

  constructor(readonly options: ChannelOptions) {}

  get connected(): boolean {
    if (this.session?.closed || this.session?.destroyed) this.session = undefined;
    return this.session !== undefined;
  }

  /** How long to leave the broker alone after a failure. */
  pauseLeft(): number {
    return Math.max(0, this.retryAt - elapsed());
  }

  /** Why the last attempt to connect failed; undefined once one succeeded. */
  get failure(): PenstockError | undefined {
    return this.lastError;
  }

  hold(): void {
    if (this.holds++ === 0) this.session?.ref();
  }

  release(): void {
    if (--this.holds === 0) this.session?.unref();
  }

  /** Resolves once there is a connection. Rejects if this attempt fails, or at once while a pause after one lasts. */
  ready(): Promise<unknown> {
    if (this.connected) return Promise.resolve();
    if (this.connecting === undefined) {
      if (this.lastError !== undefined && this.pauseLeft() > 0) return Promise.reject(this.lastError);
      this.connecting = this.connect();
    }
    return this.connecting;
  }

  /** Begins a call. Only while there is a connection. */
  open(path: string, events: StreamEvents, timeout?: number): Stream {
    const headers: Record<string, string> = {
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
      'user-agent': 'penstock-typescript',
    };
    const token = this.options.token?.current();
    if (token !== undefined) headers['authorization'] = `Bearer ${token}`;
    if (timeout !== undefined) headers['grpc-timeout'] = `${Math.min(Math.max(1, Math.ceil(timeout)), 99_999_999)}m`;
    return new Stream(this.session!.request(headers, { endStream: false }), events);
  }

  close(): void {
    this.closed = true;
    this.attempt?.destroy();
    this.session = undefined;
  }

  private connect(): Promise<ClientHttp2Session> {
    const { endpoint, tls } = this.options;
    return new Promise((resolve, reject) => {
      const host = endpoint.host.includes(':') ? `[${endpoint.host}]` : endpoint.host;
      const session = connect(`${tls ? 'https' : 'http'}://${host}:${endpoint.port}`, {
        ...tls,
        maxSessionMemory: 1000,
        settings: { enablePush: false, initialWindowSize: 4 << 20, maxFrameSize: 1 << 20 },
      });
      this.attempt = session;
      let failure: Error | undefined;
      let ping: NodeJS.Timeout | undefined;
      const late = setTimeout(() => {
        failure = new Error(`it did not greet within ${connectTime / 1000} s`);
        session.destroy();
      }, connectTime);
      session.on('error', (error: Error) => (failure ??= error));
      session.once('remoteSettings', () => {
        clearTimeout(late);
        this.connecting = undefined;
        if (this.closed) return session.destroy();
        session.setLocalWindowSize(16 << 20);
        this.session = session;
        this.failures = 0;
        this.lastError = undefined;
        if (this.holds === 0) session.unref();
        ping = keepAlive(session);
        resolve(session);
      });
      const gone = (): void => {
        if (this.session === session) this.session = undefined;
      };
      session.on('goaway', gone);
      session.on('close', () => {
        clearTimeout(late);
        clearInterval(ping);
        gone();
        // Without effect if it was connected.
        const error = explainFailure(failure, endpoint, tls !== undefined);
        if (ping === undefined) {
          this.connecting = undefined;
          this.lastError = error;
          this.retryAt = elapsed() + backoff(this.options.reconnect, ++this.failures);
        }
        reject(error);
      });
    });
  }
}

/** Notices a broker whose machine is gone. */
function keepAlive(session: ClientHttp2Session): NodeJS.Timeout {
  let answered = true;
  const timer = setInterval(() => {
    if (answered) {
      answered = false;
      session.ping(() => (answered = true));
      return;
    }
    // If the process was busy for long, the answer may be there and not read yet.
    setTimeout(() => {
      if (!answered) session.destroy(new Error('the broker does not answer'));
    }, 1000).unref();
  }, pingTime);
  return timer.unref();
}
