// The connection to one broker, for many calls.
import { connect, type ClientHttp2Session } from 'node:http2';
import type { PenstockError } from '../errors';
import { isDnsName, Resolution } from './dns';
import { explainFailure, type Endpoint, type TlsOptions } from './endpoint';
import { backoff, elapsed, type Bounds } from './pause';
import { messageWriter, sealMessage, Stream, type StreamEvents } from './stream';
import type { Token } from './token';

const pingTime = 10_000;
/** Patience is counted in ticks and not by the clock: while the process is busy, an answer may be there and not read. */
const tick = 250;
const connectTicks = 40;
const connectTicksInCluster = 4;
/** The longest pause between attempts to connect in a cluster, or to a DNS name. */
const reconnectSoon = 500;
/** After so many ticks of silence a broker of a cluster gets a ping (2 s), and after so many it is left (1.5 s later). */
const askAfter = 8;
const leaveAfter = 14;
/** While a DNS name does not respond, it is resolved again after every so many ticks. */
const resolveEvery = 3;

export interface LinkOptions {
  endpoint: Endpoint;
  tls: TlsOptions | undefined;
  token: Token | undefined;
  reconnect: Bounds;
  /** A broker of a cluster is given up on sooner. */
  inCluster: boolean;
}

/**
 * Connects when a call asks for it, and again after a pause when that failed. It keeps the process alive only while it is
 * held.
 */
export class Link {
  private session: ClientHttp2Session | undefined;
  private connecting: Promise<ClientHttp2Session> | undefined;
  private attempt: ClientHttp2Session | undefined;
  private failures = 0;
  private retryAt = -Infinity;
  private lastError: PenstockError | undefined;
  private held = false;
  private closed = false;
  /** Each open connection, with its number of calls in flight. All but `session` are draining. */
  private readonly calls = new Map<ClientHttp2Session, number>();

  constructor(readonly options: LinkOptions) {}

  get connected(): boolean {
    if (this.session?.closed || this.session?.destroyed) this.session = undefined;
    return this.session !== undefined;
  }

  /** How long to leave the broker alone after a failure. */
  pauseLeft(): number {
    return Math.max(0, this.retryAt - elapsed());
  }

  hold(held: boolean): void {
    this.held = held;
    for (const session of this.calls.keys()) {
      if (held) session.ref();
      else session.unref();
    }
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
  open(path: string, events: StreamEvents, timeout?: number, metadata?: Record<string, string>): Stream {
    const headers: Record<string, string> = {
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
      'user-agent': 'penstock-typescript',
      ...metadata,
    };
    const token = this.options.token?.current();
    if (token !== undefined) headers['authorization'] = `Bearer ${token}`;
    if (timeout !== undefined) headers['grpc-timeout'] = `${Math.min(Math.max(1, Math.ceil(timeout)), 99_999_999)}m`;
    const session = this.session!;
    const request = session.request(headers, { endStream: false });
    const stream = new Stream(request, events);
    this.countCalls(session, 1);
    request.on('close', () => this.countCalls(session, -1));
    return stream;
  }

  /** Gives later calls a new connection, which a load balancer may route to another broker. Calls in flight continue. */
  renew(): void {
    const { session } = this;
    this.session = undefined;
    if (session !== undefined) this.countCalls(session, 0);
  }

  /** Closes a drained connection. `session.close()` would send GOAWAY at once, and stop the pings. */
  private countCalls(session: ClientHttp2Session, change: number): void {
    const before = this.calls.get(session);
    if (before === undefined) return;
    this.calls.set(session, before + change);
    if (before + change === 0 && session !== this.session) setImmediate(() => session.destroy());
  }

  close(): void {
    this.closed = true;
    this.attempt?.destroy();
    for (const session of this.calls.keys()) session.destroy();
    this.session = undefined;
  }

  private connect(): Promise<ClientHttp2Session> {
    const { endpoint, tls, reconnect, inCluster } = this.options;
    return new Promise((resolve, reject) => {
      const host = endpoint.host.includes(':') ? `[${endpoint.host}]` : endpoint.host;
      // A session that is destroyed waits for its socket, which may be calling a machine that is gone.
      const socket = new AbortController();
      const resolution = isDnsName(endpoint.host) ? new Resolution(endpoint.host) : undefined;
      const toSocket = { signal: socket.signal, ...(resolution && { lookup: resolution.lookup }) };
      const session = connect(`${tls ? 'https' : 'http'}://${host}:${endpoint.port}`, {
        ...tls,
        ...toSocket,
        maxSessionMemory: 1000,
        settings: { enablePush: false, initialWindowSize: 4 << 20, maxFrameSize: 1 << 20 },
      });
      this.attempt = session;
      let failure: Error | undefined;
      let ping: NodeJS.Timeout | undefined;
      const patience = inCluster ? connectTicksInCluster : connectTicks;
      let ticks = 0;
      const moved = (): void => {
        failure = new Error('its name has a new address');
        socket.abort();
      };
      const late = setInterval(() => {
        if (++ticks % resolveEvery === 0) resolution?.check(() => session.connecting && moved());
        if (ticks < patience) return;
        failure = new Error(`it did not greet within ${(patience * tick) / 1000} s`);
        socket.abort();
      }, tick);
      session.on('error', (error: Error) => (failure ??= error));
      session.once('remoteSettings', () => {
        clearInterval(late);
        this.connecting = undefined;
        if (this.closed) return session.destroy();
        session.setLocalWindowSize(16 << 20);
        this.session = session;
        this.calls.set(session, 0);
        this.failures = 0;
        this.lastError = undefined;
        if (!this.held) session.unref();
        ping = inCluster ? watchSilence(session, () => socket.abort()) : keepAlive(session);
        if (resolution !== undefined && !inCluster) this.watchAddress(session, resolution, moved);
        resolve(session);
      });
      const gone = (): void => {
        if (this.session === session) this.session = undefined;
      };
      session.on('goaway', gone);
      session.on('close', () => {
        clearInterval(late);
        clearInterval(ping);
        gone();
        this.calls.delete(session);
        // Without effect if it was connected.
        const error = explainFailure(failure, endpoint, tls !== undefined);
        if (ping === undefined) {
          this.connecting = undefined;
          this.lastError = error;
          const pause = backoff(reconnect, ++this.failures);
          this.retryAt = elapsed() + (inCluster || resolution ? Math.min(pause, reconnectSoon) : pause);
        }
        reject(error);
      });
    });
  }

  /** Calls `moved` if the broker ignores a health check and its name no longer has the connection's address. */
  private watchAddress(session: ClientHttp2Session, resolution: Resolution, moved: () => void): void {
    const address = session.socket.remoteAddress ?? '';
    let bytesRead = 0;
    let silent = 0;
    const timer = setInterval(() => {
      if (!this.connected || this.session !== session) return clearInterval(timer);
      if (!this.held) return;
      silent = session.socket.bytesRead === bytesRead ? silent + 1 : 0;
      bytesRead = session.socket.bytesRead;
      if (silent === askAfter) {
        // Any response counts, through bytesRead.
        const check = this.open('/grpc.health.v1.Health/Check', { message: () => undefined, end: () => undefined });
        check.send(sealMessage(messageWriter()));
        check.halfClose();
      } else if (silent > askAfter && (silent - askAfter) % resolveEvery === 0) {
        resolution.check(() => silent > askAfter && moved(), [address]);
      }
    }, tick).unref();
  }
}

/** Notices within seconds a leader that stands still, and so closes no connection. */
function watchSilence(session: ClientHttp2Session, dropSocket: () => void): NodeJS.Timeout {
  let bytesRead = 0;
  let silent = 0;
  const timer = setInterval(() => {
    if (session.destroyed) return;
    silent = session.socket.bytesRead === bytesRead ? silent + 1 : 0;
    bytesRead = session.socket.bytesRead;
    // The answer counts as any other bytes do.
    if (silent === askAfter) session.ping(() => undefined);
    if (silent < leaveAfter) return;
    session.destroy(new Error(`the broker has not answered for ${(leaveAfter * tick) / 1000} s`));
    dropSocket();
  }, tick);
  return timer.unref();
}

/** Notices a broker whose machine is gone. */
function keepAlive(session: ClientHttp2Session): NodeJS.Timeout {
  let answered = true;
  const timer = setInterval(() => {
    if (session.destroyed) return;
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
