// The thread that talks to the broker for a worker. It renews the lease whatever the main thread does.
import { Buffer } from 'node:buffer';
import { parentPort, workerData } from 'node:worker_threads';
import { PenstockError } from '../errors';
import {
  decodeRefusal,
  decodeWelcome,
  encodeWorkRequest,
  workerServiceWork,
  type Refusal,
  type Welcome,
} from '../gen/messages';
import { Channel } from '../rpc/channel';
import { OutdatedBroker } from '../rpc/protocol';
import { TokenExpired } from '../rpc/status';
import { messageWriter, sealMessage, type Stream } from '../rpc/stream';
import { Token } from '../rpc/token';
import { nextTick, performance } from '../timers';
import { noBytes, Reader } from '../wire';
import { Claims, clockOrigin } from './claims';
import { Completions } from './completions';
import { pauseWithTasks, WorkerCore, type Cancel, type Delivery } from './core';
import { forceExit } from './forced_exit';
import type { WorkerHealth } from './health';
import { postTasks, unpackTurn, type Post } from './packing';
import { serveProbes } from './probe_server';
import type { PlainError, SessionOptions, ToMain, ToThread } from './protocol';

/** Longer waits take several timers, because Node fires one of more than 24.8 days at once. */
const timerMax = 60_000;
/** How long a stream waits for a welcome. A connection that lives says nothing of who is behind it. */
const welcomeTime = 30_000;
/** Handlers that were cancelled get this long before their tasks are handed back. */
const afterCancel = 1000;
/** At the end: for the last outcomes to be acknowledged (the broker may be away), and for the goodbye to be answered. */
const flushTime = 5000;
const goodbyeTime = 2000;
/** Metrics count a completion once it is acknowledged, so an idle worker asks for late acknowledgements after this time. */
const acknowledgementDelay = 100;

/** The configuration of the worker or the broker has to change before a Hello can succeed. */
const rejections = new Set(['INVALID_ARGUMENT', 'UNAUTHENTICATED', 'PERMISSION_DENIED', 'UNIMPLEMENTED']);

const clockOffset = clockOrigin() - (workerData as SessionOptions).clockOrigin;
/** Milliseconds on the main thread's clock. */
const now = (): number => performance.now() + clockOffset;

class Session {
  private readonly core: WorkerCore;
  private readonly channel: Channel;
  private readonly claims: Claims;
  private stream: Stream | undefined;
  private welcomed = false;
  private sessionId = '';
  private timer: NodeJS.Timeout | undefined;
  private reconnectTimer: NodeJS.Timeout | undefined;
  /** When to ask for late acknowledgements. */
  private acknowledgementAt = Infinity;
  private timerAt = Infinity;
  private flushing = false;
  private askedToDrain = false;
  private stopping = false;
  /** Only the goodbye remains. It is sent on each stream until the broker has ended the session. */
  private leaving = false;
  private saidGoodbye = false;
  private interrupted = false;
  private ended = false;
  /** By address: each is told once, not at every attempt. */
  private readonly awayReasons = new Map<string, string>();
  /** Of the broker that was called last. */
  private address = '';
  private changed: (() => void)[] = [];
  private requestBytes = 256;
  /** `started` messages that are not answered yet, and those whose answer waits for a write. */
  private begins = 0;
  private beginsAfterWrite = 0;
  /** The stream is replaced once this frame is acknowledged, and with it everything sent before. */
  private lastFrame = Infinity;
  private everWelcomed = false;
  private awaitsFirstToken: boolean;
  /** Of the ping that the main thread has not answered. */
  private pingTime: number | undefined;

  constructor(
    private readonly options: SessionOptions,
    private readonly tell: Post<ToMain>,
  ) {
    this.claims = new Claims(options.claims);
    this.core = new WorkerCore(options.core, this.claims, new Completions(options.completions));
    const { endpoints, tls, token, core } = options;
    this.channel = new Channel({
      endpoints,
      tls,
      token: token && new Token(token),
      // Only the core knows when a longer backoff is safe.
      reconnect: { ...core.reconnect, max: pauseWithTasks },
    });
    this.channel.hold();
    if (options.exitWhenBlocked) setInterval(() => this.watchEventLoop(), afterCancel).unref();
    this.awaitsFirstToken = options.asksForToken;
    if (options.asksForToken) tell({ kind: 'needsToken' });
    else void this.connect();
  }

  /** Undefined unless an attempt is within its run timeout, and so may keep the event loop busy. */
  healthWhileBusy(): WorkerHealth | undefined {
    if (!this.core.hasTimeLeft(now())) return undefined;
    const { draining, running, stuck } = this.core;
    return { state: draining ? 'draining' : 'running', connected: this.welcomed, running, stuck };
  }

  onMain(message: ToThread): void {
    const { core } = this;
    switch (message.kind) {
      case 'turn': {
        const time = now();
        const { ended, bytes, dropped } = message;
        for (let i = 0; i < ended.length; i += 5) {
          core.onFinish(ended[i]!, ended[i + 1]!, bytes, ended[i + 2]!, ended[i + 3]!, time, ended[i + 4]!);
        }
        for (const index of dropped) core.onDropped(index);
        break;
      }
      case 'started':
        core.onStarts();
        this.begins++;
        break;
      case 'progress':
        core.onProgress(message.index, message.percent, message.text);
        break;
      case 'checkpoint':
        core.onCheckpoint(message.index, message.checkpoint, message.followUps);
        break;
      case 'log':
        core.onLog(message.index, message.time, message.line);
        break;
      case 'runTimeout':
        core.onRunTimeout(message.index, message.timeout, now());
        break;
      case 'stuck':
        core.onStuck(message.index);
        break;
      case 'stuckStep':
        core.onStuckStep(message.id, message.type, message.running);
        break;
      case 'scheduled':
        core.wantsNewStream = true;
        break;
      case 'pong':
        this.pingTime = undefined;
        break;
      case 'token':
        this.channel.options.token!.replace(message.token);
        if (this.awaitsFirstToken) void this.connect();
        this.awaitsFirstToken = false;
        break;
      case 'noToken':
        if (!this.stopping) this.end({ code: 'UNAUTHENTICATED', message: message.problem, field: undefined });
        break;
      case 'interrupt':
        this.interrupted = true;
        break;
      case 'stop':
        void this.stop();
        break;
    }
    if (this.ended) return;
    this.flush();
    this.notify();
  }

  // --- the stream ---

  private async connect(): Promise<void> {
    if (this.ended) return;
    clearTimeout(this.reconnectTimer);
    this.reconnectTimer = undefined;
    if (this.stopping) this.channel.endPause();
    this.address = this.channel.route.turn.endpoint.text;
    try {
      await this.channel.ready();
    } catch (error) {
      return this.away(error as PenstockError);
    }
    if (this.ended) return;
    const token = this.channel.options.token?.fresh();
    const stream = this.channel.open(workerServiceWork.path, {
      message: (bytes) => {
        if (this.stream === stream) this.onResponse(bytes);
      },
      end: (error) => {
        clearTimeout(late);
        if (this.options.asksForToken && error?.code === 'UNAUTHENTICATED' && this.everWelcomed)
          this.tell({ kind: 'needsToken', rejected: token! });
        if (this.stream === stream) this.onEnd(error);
      },
    });
    const late = setTimeout(() => {
      if (!this.welcomed && this.stream === stream)
        stream.cancel(new PenstockError('UNAVAILABLE', 'the broker is not responding'));
    }, welcomeTime);
    this.stream = stream;
    stream.onDrain(() => this.soon());
    const w = messageWriter();
    const hello = { ...this.options.hello, sessionId: this.sessionId, heldTasks: this.core.held() };
    encodeWorkRequest(w, { hello });
    stream.send(sealMessage(w));
  }

  private leaveStream(): void {
    this.stream = undefined;
    this.lastFrame = Infinity;
    this.letBegin();
    this.welcomed = false;
    this.saidGoodbye = false;
    this.core.onDisconnected();
  }

  private onEnd(error: PenstockError | undefined): void {
    const wasConnected = this.welcomed;
    this.leaveStream();
    // OK answers a goodbye. NOT_FOUND may follow one whose answer was lost.
    if (this.leaving && (error === undefined || error.code === 'NOT_FOUND')) this.sessionId = '';
    if (error?.code === 'NOT_FOUND' && this.sessionId !== '') {
      // What we hold was given to others. A new session begins with the next Hello.
      this.sessionId = '';
      const cancels = this.core.onSessionLost();
      this.cancelAll(cancels);
      const fields = { running: cancels.length };
      this.tell({ kind: 'notice', text: `the session expired; cancelling ${cancels.length} running tasks`, fields });
    }
    if (error instanceof OutdatedBroker) return this.onRejected(error);
    if (!wasConnected && error !== undefined && rejections.has(error.code)) return this.onRejected(error);
    this.away(error ?? new PenstockError('UNAVAILABLE', 'the broker ended the stream'));
  }

  private onRejected(error: PenstockError): void {
    // Fields of the hello are options of the worker.
    const [problem, field] = [error.message, error.field].map((text) => text?.replace(/^hello\./, ''));
    const message = `the broker rejected this worker: ${problem}`;
    if (!this.everWelcomed && !this.stopping) return this.end({ code: error.code, message, field });
    // Each broker has its own access file, so try the next one, but without the short pauses of a failover.
    this.channel.moveOn(this.channel.route.turn, error);
    this.reconnect('rejected', message, this.core.reconnectPause(now()));
  }

  private away(error: PenstockError): void {
    const kind = error instanceof TokenExpired ? 'tokenExpired' : 'disconnected';
    this.reconnect(kind, error.message, this.channel.pause(this.core.reconnectPause(now())));
  }

  private reconnect(kind: 'disconnected' | 'tokenExpired' | 'rejected', reason: string, pause: number): void {
    this.notify();
    if (this.ended || (this.stopping && this.sessionId === '')) return;
    if (this.awayReasons.get(this.address) !== reason) {
      this.awayReasons.set(this.address, reason);
      this.tell({ kind, broker: this.address, reason });
    }
    this.reconnectTimer = setTimeout(() => void this.connect(), pause);
  }

  private onResponse(bytes: Buffer): void {
    const time = now();
    const reader = new Reader(bytes);
    const cancels: Cancel[] = [];
    const at: number[] = [];
    let acknowledged = 0;
    while (reader.pos < bytes.length) {
      const tag = reader.uint32();
      const size = tag & 7 ? reader.uint32() : 0;
      const end = reader.pos + size;
      if (tag === 18) {
        const start = reader.pos;
        const index = this.core.onDelivery(readDelivery(reader, end), time, cancels);
        if (index !== undefined) at.push(index, start, end);
      } else if (tag === 24) acknowledged = reader.long();
      else if (tag === 10) this.onWelcome(decodeWelcome(reader, end), time, cancels);
      else if (tag === 34) this.onRefusal(decodeRefusal(reader, end), cancels);
      else if (tag === 42) this.core.onCancelled(bytes.toString('latin1', reader.pos, end), cancels);
      else if (tag === 48) this.onDrain(reader.bool());
      else if (tag === 58) this.tell({ kind: 'deadTask', bytes: new Uint8Array(bytes.subarray(reader.pos, end)) });
      else if ((tag & 7) === 0) reader.skip(0);
      if (size > 0) reader.pos = end;
    }
    if (acknowledged > 0) this.core.onAcknowledged(acknowledged, time);
    // Before the tasks that they name may be delivered again.
    this.cancelAll(cancels);
    if (at.length > 0) postTasks(this.tell, bytes, at);
    if (acknowledged >= this.lastFrame) {
      // The broker ends the old stream when the new one resumes the session, so the session never breaks.
      this.leaveStream();
      void this.connect();
    }
    this.notify();
    this.soon();
  }

  private onWelcome(welcome: Welcome, time: number, cancels: Cancel[]): void {
    this.sessionId = welcome.sessionId;
    this.welcomed = true;
    this.everWelcomed = true;
    this.awayReasons.clear();
    this.core.limits = {
      result: welcome.maxResultBytes,
      error: welcome.maxErrorBytes,
      logLine: welcome.maxLogLineBytes,
      log: welcome.maxLogBytes!,
      checkpoint: welcome.maxCheckpointBytes,
      message: welcome.maxMessageBytes,
    };
    const { resumed, lease, lostTaskIds, cancelledTaskIds } = welcome;
    cancels.push(...this.core.onWelcome(resumed, lease!, lostTaskIds, cancelledTaskIds, time));
    this.tell({ kind: 'connected', broker: this.address, limits: this.core.limits });
  }

  private onRefusal(refusal: Refusal, cancels: Cancel[]): void {
    if (refusal.reason === 'stale_lease') this.core.onStale(refusal.taskId, refusal.fencingToken, cancels);
    if (refusal.reason === 'invalid' && !this.core.onInvalid(refusal)) {
      this.tell({
        kind: 'notice',
        text: `the broker rejected a report for task ${refusal.taskId}: ${refusal.message}`,
        fields: { taskId: refusal.taskId },
      });
    }
  }

  private onDrain(drain: boolean): void {
    if (!drain || this.askedToDrain) return;
    this.askedToDrain = true;
    this.core.drain();
    this.tell({ kind: 'draining' });
  }

  private cancelAll(cancels: readonly Cancel[]): void {
    for (const { index, reason } of cancels) this.tell({ kind: 'cancel', index, reason });
    // After the cancellations, so that no cancelled attempt is confirmed first.
    this.passOnMessages();
  }

  private passOnMessages(): void {
    if (this.core.messages.length === 0) return;
    for (const message of this.core.messages.splice(0)) this.tell(message);
  }

  // --- requests ---

  /** Sends what there is to tell, once all that is here already was looked at. */
  private soon(): void {
    if (this.flushing || this.ended) return;
    this.flushing = true;
    nextTick(() => {
      this.flushing = false;
      this.flush();
      this.notify();
    });
  }

  private flush(): void {
    const time = now();
    if (this.core.tookBack) {
      this.core.tookBack = false;
      this.tell({ kind: 'takenBack' });
    }
    let sent = false;
    if (this.core.wantsNewStream && this.welcomed && !this.core.draining) {
      const w = messageWriter();
      this.lastFrame = this.core.writeLastRequest(w);
      this.stream?.send(sealMessage(w));
      sent = true;
    }
    while (this.stream !== undefined && this.welcomed && !this.stream.full && this.core.wantsRequest(time)) {
      const w = messageWriter(this.requestBytes);
      this.core.writeRequest(w, time);
      sent = true;
      this.requestBytes = Math.min(Math.max(256, w.pos * 1.25), 1 << 20) | 0;
      const { begins } = this;
      this.begins = 0;
      this.beginsAfterWrite += begins;
      this.stream.send(sealMessage(w), begins === 0 ? undefined : (): void => this.letBegin());
    }
    // An empty request flushes late acknowledgements, but only as long as it is the latest request.
    if (sent && (this.core.awaitsAcknowledgement || this.lastFrame !== Infinity)) {
      this.stream?.send(sealMessage(messageWriter()));
    } else if (sent) {
      this.acknowledgementAt = time + acknowledgementDelay;
    } else if (time >= this.acknowledgementAt) {
      this.acknowledgementAt = Infinity;
      if (this.welcomed && !this.ended && !this.core.settled) this.stream?.send(sealMessage(messageWriter()));
    }
    if (this.leaving && this.welcomed && !this.saidGoodbye) {
      this.saidGoodbye = true;
      const w = messageWriter();
      encodeWorkRequest(w, { goodbye: true });
      this.stream?.send(sealMessage(w));
    }
    this.passOnMessages();
    if (this.begins > 0) {
      this.tell({ kind: 'begin', count: this.begins });
      this.begins = 0;
    }
    const at = Math.min(this.core.nextTime(time), this.acknowledgementAt);
    if (at >= this.timerAt) return;
    clearTimeout(this.timer);
    this.timerAt = at;
    this.timer = setTimeout(() => this.onTimer(), Math.min(Math.max(at - time, 1), timerMax));
  }

  /** The broker hears of a start before the handler can end the process. */
  private letBegin(): void {
    if (this.beginsAfterWrite === 0) return;
    this.tell({ kind: 'begin', count: this.beginsAfterWrite });
    this.beginsAfterWrite = 0;
  }

  private onTimer(): void {
    this.timerAt = Infinity;
    const cancels = this.core.onTime(now());
    this.cancelAll(cancels);
    this.soon();
  }

  /** A main thread that a timed-out handler blocks can neither replace the slot nor stop the worker. */
  private watchEventLoop(): void {
    const time = now();
    if (this.ended || !this.core.hasTimedOutHandlers || this.core.hasTimeLeft(time)) {
      this.pingTime = undefined;
    } else if (this.pingTime === undefined) {
      this.pingTime = time;
      this.tell({ kind: 'ping' });
    } else if (time - this.pingTime > Math.max(this.options.drainGrace, afterCancel)) {
      this.end(undefined);
      forceExit('a stuck handler blocks the event loop after its run timeout; run it with the option sandboxed');
    }
  }

  // --- the end ---

  private notify(): void {
    if (this.askedToDrain && !this.stopping && this.core.idle) void this.stop();
    if (this.changed.length === 0) return;
    for (const look of this.changed.splice(0)) look();
  }

  private async until(done: () => boolean, time: number): Promise<boolean> {
    const limit = now() + time;
    while (!done()) {
      const left = limit - now();
      if (left <= 0 || this.interrupted) return false;
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, Math.min(left, timerMax));
        this.changed.push(() => {
          clearTimeout(timer);
          resolve();
        });
      });
    }
    return true;
  }

  private async stop(): Promise<void> {
    if (this.stopping) return;
    this.stopping = true;
    const { core } = this;
    core.drain();
    this.soon();
    if (this.reconnectTimer !== undefined && this.sessionId !== '') void this.connect();
    if (!(await this.until(() => core.running === 0, this.options.drainGrace))) {
      this.cancelAll(core.runningTasks());
      await this.until(() => core.running === 0, afterCancel);
      core.handBackRunning();
      this.soon();
    }
    if (!(await this.until(() => core.settled, flushTime))) {
      this.tell({ kind: 'notice', text: 'the broker did not confirm the last outcomes; their tasks may run again' });
    }
    this.leaving = true;
    this.flush();
    await this.until(() => this.sessionId === '' && this.stream === undefined, goodbyeTime);
    this.end(undefined);
  }

  private end(error: PlainError | undefined): void {
    if (this.ended) return;
    this.ended = true;
    clearTimeout(this.timer);
    clearTimeout(this.reconnectTimer);
    this.core.onSessionLost();
    this.tell({ kind: 'ended', error });
    this.channel.close();
    parentPort!.close();
  }
}

/** What this thread needs of a delivery. The main thread reads the rest. */
function readDelivery(reader: Reader, end: number): Delivery {
  const task: Delivery = {
    id: '',
    lease: noBytes,
    queue: '',
    type: '',
    attempt: 0,
    maxAttempts: 0,
    runTimeout: 0,
    lastAttempt: false,
  };
  const start = reader.pos;
  while (reader.pos < end) {
    const tag = reader.uint32();
    if (tag === 10) task.id = reader.string();
    else if (tag === 16) {
      reader.skip(0);
      // A copy, for it outlives the message, which may be large.
      task.lease = Buffer.allocUnsafe(reader.pos - start);
      reader.buffer.copy(task.lease, 0, start, reader.pos);
    } else if (tag === 58) task.runTimeout = reader.span();
    else if (tag === 24) task.attempt = reader.uint32();
    else if (tag === 32) task.maxAttempts = reader.uint32();
    else if (tag === 50) {
      const last = reader.uint32() + reader.pos;
      while (reader.pos < last) {
        const inner = reader.uint32();
        if (inner === 18) task.type = reader.string();
        else if (inner === 10) task.queue = reader.string();
        else reader.skip(inner & 7);
      }
    } else reader.skip(tag & 7);
  }
  task.lastAttempt = task.attempt >= task.maxAttempts;
  return task;
}

const port = parentPort!;
const sessionOptions = workerData as SessionOptions;
let session: Session | undefined;
if (sessionOptions.probes) serveProbes(sessionOptions.probes, () => session?.healthWhileBusy());
port.on('message', (message: ToThread | string) => {
  if (typeof message === 'string') session?.onMain(unpackTurn(message));
  else if (message.kind === 'start')
    session = new Session(sessionOptions, (each, move) => port.postMessage(each, move ?? []));
  else session?.onMain(message);
});
