// The thread that talks to the broker for a worker. It renews the lease whatever the main thread does.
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
import { messageWriter, sealMessage, type Stream } from '../rpc/stream';
import { Token } from '../rpc/token';
import { noBytes, Reader } from '../wire';
import { Claims, now } from './claims';
import { WorkerCore, type Cancel, type Delivery } from './core';
import type { PlainError, SessionOptions, ToMain, ToThread } from './protocol';

const frameBytes = 1 << 20;
/** How long a stream waits for a welcome. A connection that lives says nothing of who is behind it. */
const welcomeTime = 30_000;
/** Handlers that were cancelled get this long before their tasks are handed back. */
const afterCancel = 1000;
/** At the end: for the last outcomes to be acknowledged (the broker may be away), and for the goodbye to be answered. */
const flushTime = 5000;
const goodbyeTime = 2000;

/** Connecting again would be answered in the same way. */
const forGood = new Set(['INVALID_ARGUMENT', 'UNAUTHENTICATED', 'PERMISSION_DENIED', 'UNIMPLEMENTED']);

class Session {
  private readonly core: WorkerCore;
  private readonly channel: Channel;
  private readonly claims: Claims;
  private stream: Stream | undefined;
  private welcomed = false;
  private sessionId = '';
  private timer: NodeJS.Timeout | undefined;
  private timerAt = Infinity;
  private flushing = false;
  private askedToDrain = false;
  private stopping = false;
  private ended = false;
  /** By address: each is told once, not at every attempt. */
  private readonly awayReasons = new Map<string, string>();
  /** Of the broker that was called last. */
  private address = '';
  private changed: (() => void)[] = [];
  private requestBytes = 1024;
  /** `started` messages that are not answered yet, and those whose answer waits for a write. */
  private begins = 0;
  private beginsAfterWrite = 0;

  constructor(
    private readonly options: SessionOptions,
    private readonly tell: (message: ToMain, move?: ArrayBuffer[]) => void,
  ) {
    this.claims = new Claims(options.claims);
    this.core = new WorkerCore(options.core, this.claims);
    const { endpoints, tls, token, core } = options;
    this.channel = new Channel({ endpoints, tls, token: token && new Token(token), reconnect: core.reconnect });
    this.channel.hold();
    void this.connect();
  }

  onMain(message: ToThread): void {
    const { core } = this;
    switch (message.kind) {
      case 'turn': {
        const time = now();
        const { ended, bytes, dropped } = message;
        for (let i = 0; i < ended.length; i += 4) {
          core.onFinish(ended[i]!, ended[i + 1]!, bytes!, ended[i + 2]!, ended[i + 3]!, time);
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
        core.onCheckpoint(message.index, message.checkpoint);
        break;
      case 'log':
        core.onLog(message.index, message.time, message.line);
        break;
      case 'drain':
        core.drain();
        break;
      case 'stop':
        void this.stop();
        break;
    }
    this.soon();
  }

  // --- the stream ---

  private async connect(): Promise<void> {
    this.address = this.channel.route.turn.endpoint.text;
    try {
      await this.channel.ready();
    } catch (error) {
      return this.away(error as PenstockError);
    }
    this.welcomed = false;
    // The file is read anew, for a token that the broker has withdrawn would end the worker.
    this.channel.options.token?.fresh();
    const stream = this.channel.open(workerServiceWork.path, {
      message: (bytes) => {
        if (this.stream === stream) this.onResponse(bytes);
      },
      end: (error) => {
        clearTimeout(late);
        if (this.stream === stream) this.onEnd(error);
      },
    });
    const late = setTimeout(() => {
      if (!this.welcomed) stream.cancel(new PenstockError('UNAVAILABLE', 'the broker does not answer'));
    }, welcomeTime);
    this.stream = stream;
    stream.onDrain(() => this.soon());
    const w = messageWriter();
    const hello = { ...this.options.hello, sessionId: this.sessionId, heldTasks: this.core.held() };
    encodeWorkRequest(w, { hello });
    stream.send(sealMessage(w));
  }

  private onEnd(error: PenstockError | undefined): void {
    this.stream = undefined;
    this.letBegin();
    const wasConnected = this.welcomed;
    this.welcomed = false;
    this.core.onDisconnected();
    if (error?.code === 'NOT_FOUND' && this.sessionId !== '') {
      // What we hold was given to others. A new session begins with the next Hello.
      this.sessionId = '';
      const cancels = this.core.onSessionLost();
      this.cancelAll(cancels);
      this.tell({ kind: 'notice', text: `the session is lost, and with it ${cancels.length} running tasks` });
    }
    if (!wasConnected && error !== undefined && forGood.has(error.code) && !this.stopping) {
      // A token may be withdrawn while handlers run, and nobody will hear of their outcomes.
      this.core.drain();
      this.cancelAll(this.core.runningTasks());
      // Fields of the hello are options of the worker.
      const [message, field] = [error.message, error.field].map((text) => text?.replace(/^hello\./, ''));
      return this.end({ code: error.code, message: `the broker refuses this worker: ${message}`, field });
    }
    this.away(error ?? new PenstockError('UNAVAILABLE', 'the broker ended the stream'));
  }

  private away(error: PenstockError): void {
    this.notify();
    if (this.ended || (this.stopping && this.core.settled)) return;
    if (this.awayReasons.get(this.address) !== error.message) {
      this.awayReasons.set(this.address, error.message);
      this.tell({ kind: 'disconnected', reason: error.message });
    }
    setTimeout(() => void this.connect(), this.channel.pause(this.core.reconnectPause()));
  }

  private onResponse(bytes: Buffer): void {
    const time = now();
    const reader = new Reader(bytes);
    const cancels: Cancel[] = [];
    const at: number[] = [];
    while (reader.pos < bytes.length) {
      const tag = reader.uint32();
      const size = tag & 7 ? reader.uint32() : 0;
      const end = reader.pos + size;
      if (tag === 18) {
        const start = reader.pos;
        const index = this.core.onDelivery(readDelivery(reader, end), time, cancels);
        if (index !== undefined) at.push(index, start, end);
      } else if (tag === 24) this.core.onAcknowledged(reader.long());
      else if (tag === 10) this.onWelcome(decodeWelcome(reader, end), time, cancels);
      else if (tag === 34) this.onRefusal(decodeRefusal(reader, end), cancels);
      else if (tag === 42) this.core.onCancelled(bytes.toString('latin1', reader.pos, end), cancels);
      else if (tag === 48) this.onDrain(reader.bool());
      else if ((tag & 7) === 0) reader.skip(0);
      if (size > 0) reader.pos = end;
    }
    // Before the tasks that they name may be delivered again.
    this.cancelAll(cancels);
    if (at.length > 0) {
      const copy = new Uint8Array(bytes);
      this.tell({ kind: 'tasks', bytes: copy, at }, [copy.buffer]);
    }
    this.notify();
    this.soon();
  }

  private onWelcome(welcome: Welcome, time: number, cancels: Cancel[]): void {
    this.sessionId = welcome.sessionId;
    this.welcomed = true;
    this.awayReasons.clear();
    const { limits } = this.core;
    this.core.limits = {
      result: welcome.maxResultBytes || limits.result,
      error: welcome.maxErrorBytes || limits.error,
      logLine: welcome.maxLogLineBytes || limits.logLine,
      log: welcome.maxLogBytes ?? limits.log,
      checkpoint: welcome.maxCheckpointBytes || limits.checkpoint,
    };
    const { resumed, lease, lostTaskIds, cancelledTaskIds } = welcome;
    cancels.push(...this.core.onWelcome(resumed, lease ?? 30_000, lostTaskIds, cancelledTaskIds, time));
    this.tell({ kind: 'connected', limits: this.core.limits });
  }

  private onRefusal(refusal: Refusal, cancels: Cancel[]): void {
    if (refusal.reason === 'stale_lease') this.core.onStale(refusal.taskId, refusal.fencingToken, cancels);
    if (refusal.reason === 'invalid') {
      this.tell({ kind: 'notice', text: `the broker refused a report of task ${refusal.taskId}: ${refusal.message}` });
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
  }

  // --- requests ---

  /** Sends what there is to tell, once all that is here already was looked at. */
  private soon(): void {
    if (this.flushing || this.ended) return;
    this.flushing = true;
    process.nextTick(() => {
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
    while (this.stream !== undefined && this.welcomed && !this.stream.full && this.core.wantsRequest(time)) {
      const w = messageWriter(this.requestBytes);
      this.core.writeRequest(w, time, frameBytes);
      this.requestBytes = Math.min(Math.max(1024, w.pos * 1.25), frameBytes) | 0;
      const { begins } = this;
      this.begins = 0;
      this.beginsAfterWrite += begins;
      this.stream.send(sealMessage(w), begins === 0 ? undefined : (): void => this.letBegin());
    }
    if (this.begins > 0) {
      this.tell({ kind: 'begin', count: this.begins });
      this.begins = 0;
    }
    const at = this.core.nextTime(time);
    if (at >= this.timerAt) return;
    clearTimeout(this.timer);
    this.timerAt = at;
    this.timer = setTimeout(() => this.onTimer(), Math.min(Math.max(at - time, 1), 60_000));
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

  // --- the end ---

  private notify(): void {
    if (this.askedToDrain && !this.stopping && this.core.idle) void this.stop();
    for (const look of this.changed.splice(0)) look();
  }

  private async until(done: () => boolean, time: number): Promise<boolean> {
    const limit = now() + time;
    while (!done()) {
      const left = limit - now();
      if (left <= 0) return false;
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, left);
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
    if (!(await this.until(() => core.running === 0, this.options.drainGrace))) {
      this.cancelAll(core.runningTasks());
      await this.until(() => core.running === 0, afterCancel);
      core.handBackRunning();
      this.soon();
    }
    if (!(await this.until(() => core.settled, flushTime))) {
      this.tell({ kind: 'notice', text: 'the broker did not confirm the last outcomes; their tasks may run again' });
    }
    if (this.welcomed) {
      const w = messageWriter();
      encodeWorkRequest(w, { goodbye: true });
      this.stream?.send(sealMessage(w));
      await this.until(() => this.stream === undefined, goodbyeTime);
    }
    this.end(undefined);
  }

  private end(error: PlainError | undefined): void {
    if (this.ended) return;
    this.ended = true;
    clearTimeout(this.timer);
    this.tell({ kind: 'ended', error });
    this.channel.close();
    parentPort!.close();
  }
}

/** What this thread needs of a delivery. The main thread reads the rest. */
function readDelivery(reader: Reader, end: number): Delivery {
  const task: Delivery = { id: '', lease: noBytes, type: '', runTimeout: 0 };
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
    else if (tag === 50) {
      const last = reader.uint32() + reader.pos;
      while (reader.pos < last) {
        const inner = reader.uint32();
        if (inner === 18) task.type = reader.string();
        else reader.skip(inner & 7);
      }
    } else reader.skip(tag & 7);
  }
  return task;
}

const port = parentPort!;
const session = new Session(workerData as SessionOptions, (message, move) => port.postMessage(message, move));
port.on('message', (message: ToThread) => session.onMain(message));
