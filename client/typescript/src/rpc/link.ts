// The connection to one broker, for many calls.
import { connect, type ClientHttp2Session } from 'node:http2';
import type { PenstockError } from '../errors';
import { clearInterval, setImmediate, setInterval } from '../timers';
import { isDnsName, Resolution } from './dns';
import { explainFailure, type Endpoint } from './endpoint';
import { Liveness } from './liveness';
import { backoff, elapsed, type Bounds } from './pause';
import { Http2Stream, messageWriter, sealMessage, type Stream, type StreamEvents } from './stream';
import { connectOptions, type TlsSettings } from './tls';
import { plaintextProblem, type Token } from './token';

/** Patience is counted in ticks and not by the clock: while the process is busy, an answer may be there and not read. */
const tick = 250;
const connectTicks = 40;
/**
 * In a cluster, callers try the next address after 1 s. The attempt continues without them until its own timeout, which
 * doubles from 1 s to 10 s. So a slow address connects in a later round, and a dead one never delays a failover more.
 */
const connectTicksInCluster = 4;
/** The longest pause between attempts to connect in a cluster, or to a DNS name. */
const reconnectSoon = 500;
/** After so many ticks of silence a broker of a cluster gets a ping (2 s), and after so many it is left (1.5 s later). */
const askAfter = 8;
const leaveAfter = 14;
/** The same for a standalone broker: 10 s, and 10 s more. */
const askAloneAfter = 40;
const leaveAloneAfter = 80;
/** While a DNS name does not respond, it is resolved again after every so many ticks. */
const resolveEvery = 3;

export interface LinkOptions {
  endpoint: Endpoint;
  tls: TlsSettings | undefined;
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
  /** Of the newest connection. */
  liveness = new Liveness();
  private session: ClientHttp2Session | undefined;
  /** The callers that wait for `attempt`. */
  private connecting: Promise<void> | undefined;
  private waiters: { ticks: number; resolve: () => void; reject: (error: PenstockError) => void } | undefined;
  private attempt: ClientHttp2Session | undefined;
  /** Attempts that timed out since the last connection. */
  private timeouts = 0;
  /** Whether a call was made on the newest connection. */
  private used = false;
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
    if (this.session !== undefined && this.liveness.stale) this.renew();
    return this.session !== undefined;
  }

  /** How long to leave the broker alone after a failure. */
  pauseLeft(): number {
    return Math.max(0, this.retryAt - elapsed());
  }

  endPause(): void {
    this.retryAt = -Infinity;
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
    if (this.lastError !== undefined && this.pauseLeft() > 0) return Promise.reject(this.lastError);
    const ready = (this.connecting ??= new Promise(
      (resolve, reject) => (this.waiters = { ticks: 0, resolve, reject }),
    ));
    try {
      this.attempt ??= this.connect();
    } catch (error) {
      // A certificate may be half renewed. The next attempt reads the files again.
      this.fail(error as Error);
    }
    return ready;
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
    if (token) headers['authorization'] = `Bearer ${token}`;
    if (timeout !== undefined) headers['grpc-timeout'] = grpcTimeout(timeout);
    this.used = true;
    this.failures = 0;
    const session = this.session!;
    const request = session.request(headers, { endStream: false });
    const stream = new Http2Stream(request, events);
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

  private connect(): ClientHttp2Session {
    const { endpoint, tls, token, inCluster } = this.options;
    // The caller then treats a leader that a redirect has named as unreachable.
    if (token?.mayGoTo(endpoint) === false) throw new Error(plaintextProblem(endpoint));
    token?.fresh();
    const host = endpoint.host.includes(':') ? `[${endpoint.host}]` : endpoint.host;
    // A session that is destroyed waits for its socket, which may be calling a machine that is gone.
    const socket = new AbortController();
    const resolution = isDnsName(endpoint.host) ? new Resolution(endpoint.host) : undefined;
    const toSocket = { signal: socket.signal, ...(resolution && { lookup: resolution.lookup }) };
    const session = connect(`${tls ? 'https' : 'http'}://${host}:${endpoint.port}`, {
      ...(tls && connectOptions(tls)),
      ...toSocket,
      maxSessionMemory: 1000,
      settings: { enablePush: false, initialWindowSize: 4 << 20, maxFrameSize: 1 << 20 },
    });
    let failure: Error | undefined;
    const drop = (why: string): void => {
      failure ??= new Error(why);
      session.destroy(failure);
      socket.abort();
    };
    const moved = (): void => drop('its DNS name resolves to a new address');
    let timer = this.watchAttempt(session, drop, () => resolution?.check(() => session.connecting && moved()));
    session.on('error', (error: Error) => (failure ??= error));
    session.once('remoteSettings', () => {
      if (this.closed || session.closed || session.destroyed) return session.destroy();
      clearInterval(timer);
      this.liveness = new Liveness();
      timer = watchSilence(session, this.liveness, inCluster, drop);
      this.adopt(session);
      if (resolution !== undefined && !inCluster) this.watchAddress(session, resolution, moved);
    });
    const gone = (): void => {
      if (this.session !== session) return;
      this.session = undefined;
      // A proxy that closes each connection right after the handshake must not be called in a loop.
      if (!this.used && this.attempt === undefined) this.fail(failure);
    };
    session.on('goaway', gone);
    session.on('close', () => {
      clearInterval(timer);
      gone();
      this.calls.delete(session);
      if (this.attempt === session) this.fail(failure);
    });
    return session;
  }

  private watchAttempt(
    session: ClientHttp2Session,
    drop: (why: string) => void,
    resolveAgain: () => void,
  ): NodeJS.Timeout {
    const { inCluster } = this.options;
    const limit = inCluster ? Math.min(connectTicksInCluster * 2 ** this.timeouts, connectTicks) : connectTicks;
    let ticks = 0;
    return setInterval(() => {
      if (++ticks % resolveEvery === 0) resolveAgain();
      const why = `the handshake timed out after ${(ticks * tick) / 1000} s`;
      if (ticks === limit) this.timeouts++;
      if (ticks >= limit || session.destroyed) drop(why);
      else if (inCluster && this.waiters && ++this.waiters.ticks >= connectTicksInCluster)
        this.wake(this.explain(new Error(why)));
    }, tick);
  }

  private adopt(session: ClientHttp2Session): void {
    session.setLocalWindowSize(16 << 20);
    if (!this.held) session.unref();
    this.session = session;
    this.calls.set(session, 0);
    this.attempt = undefined;
    this.lastError = undefined;
    this.timeouts = 0;
    this.used = false;
    this.wake();
  }

  private fail(cause: Error | undefined): void {
    const { endpoint, reconnect, inCluster } = this.options;
    const pause = backoff(reconnect, ++this.failures);
    this.retryAt = elapsed() + (inCluster || isDnsName(endpoint.host) ? Math.min(pause, reconnectSoon) : pause);
    this.attempt = undefined;
    this.lastError = this.explain(cause);
    this.wake(this.lastError);
  }

  private explain(cause: Error | undefined): PenstockError {
    return explainFailure(cause, this.options.endpoint, this.options.tls !== undefined);
  }

  private wake(error?: PenstockError): void {
    if (error === undefined) this.waiters?.resolve();
    else this.waiters?.reject(error);
    this.waiters = undefined;
    this.connecting = undefined;
  }

  /** Calls `moved` if the broker ignores a health check and its name no longer has the connection's address. */
  private watchAddress(session: ClientHttp2Session, resolution: Resolution, moved: () => void): void {
    const address = session.socket.remoteAddress ?? '';
    let bytesRead = 0;
    let silent = 0;
    const timer = setInterval(() => {
      // Calls in flight still depend on a connection that was replaced for its silence.
      const isCurrent = this.connected && this.session === session;
      if (session.destroyed || (!isCurrent && silent < askAfter)) return clearInterval(timer);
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

/** The header allows eight digits. */
function grpcTimeout(millis: number): string {
  const most = 99_999_999;
  return millis <= most ? `${Math.max(1, Math.ceil(millis))}m` : `${Math.min(Math.ceil(millis / 1000), most)}S`;
}

/** Drops a connection whose peer is frozen or unreachable, and therefore never closes it. */
function watchSilence(
  session: ClientHttp2Session,
  liveness: Liveness,
  inCluster: boolean,
  drop: (why: string) => void,
): NodeJS.Timeout {
  const [ask, leave] = inCluster ? [askAfter, leaveAfter] : [askAloneAfter, leaveAloneAfter];
  let bytesRead = 0;
  let silent = 0;
  const timer = setInterval(() => {
    // With unsent bytes, a destroyed session would keep its socket open, and the process alive.
    if (session.destroyed) return drop('the connection was closed');
    silent = session.socket.bytesRead === bytesRead ? silent + 1 : 0;
    bytesRead = session.socket.bytesRead;
    if (silent === 0) liveness.heard();
    // The answer counts as any other bytes do.
    if (silent === ask) session.ping(() => undefined);
    if (silent >= leave) drop(`the broker has not responded for ${(leave * tick) / 1000} s`);
  }, tick);
  return timer.unref();
}
