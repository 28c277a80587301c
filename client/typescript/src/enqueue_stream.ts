// Brings enqueues to the broker, many to a message, without anybody having to wait for company.
import { randomBytes } from 'node:crypto';
import { EnqueueFrames, type Call, type Done } from './enqueue_frames';
import { PenstockError } from './errors';
import { decodeEnqueueStreamResponse, taskServiceEnqueueStream } from './gen/messages';
import { gone } from './rpc/calls';
import type { Channel } from './rpc/channel';
import { elapsed } from './rpc/pause';
import type { Turn } from './rpc/route';
import { NotLeader, statusError } from './rpc/status';
import type { Stream } from './rpc/stream';
import { Reader, type Writer } from './wire';

/** How often calls whose time is up are looked for, and a broker that was away is tried. */
const keepTime = 100;
const unavailable = 14;

export class EnqueueStream {
  private readonly frames: EnqueueFrames;
  private stream: Stream | undefined;
  /** That the stream was opened with; private to the language, so that `console.log` does not find it. */
  #token: string | undefined;
  private connecting = false;
  /** In a cluster: until the next address is tried. */
  private pausing: NodeJS.Timeout | undefined;
  /** The first turn that has failed since the last answer. */
  private since: Turn | undefined;
  private flushing = false;
  private keeper: NodeJS.Timeout | undefined;
  /** Calls that wait for room, in their order, from `roomHead` on. */
  private room: (() => void)[] = [];
  private roomHead = 0;
  private closed = false;

  constructor(
    private readonly channel: Channel,
    private readonly failFast: boolean,
    private readonly bytesMax: number,
  ) {
    this.frames = new EnqueueFrames({ producerId: randomBytes(16), failFast, reconnect: channel.options.reconnect });
  }

  /** Whether too much is on its way already. Then a call has to wait for its turn: see `whenRoom`. */
  get full(): boolean {
    return this.room.length > 0 || this.frames.bytes >= this.bytesMax;
  }

  /** `add` is called when there is room, and adds the call at once. */
  whenRoom(add: () => void): void {
    this.room.push(add);
  }

  /** One call: tasks that are stored together or not at all. Throws if one of them cannot be written. */
  add(tasks: number, encode: (w: Writer, index: number) => void, timeout: number, done: Done): Call {
    if (this.closed) throw gone();
    const call = this.frames.add(tasks, encode, elapsed() + timeout, done);
    if (this.keeper === undefined) {
      // The process lives until all is answered.
      this.channel.hold();
      this.keeper = setInterval(() => this.keep(), keepTime);
    }
    if (!this.flushing) {
      this.flushing = true;
      process.nextTick(() => this.flush());
    }
    return call;
  }

  close(): void {
    this.closed = true;
    clearTimeout(this.pausing);
    this.frames.failAll(gone());
    this.stream?.cancel(gone());
    this.settled();
  }

  private flush(): void {
    this.flushing = false;
    if (this.stream === undefined) return this.connect();
    const now = elapsed();
    if (this.channel.options.token?.current(now) !== this.#token) return this.renew(this.stream);
    while (!this.stream.full) {
      const message = this.frames.next(now);
      if (message === undefined) return;
      this.stream.send(message);
    }
  }

  /** A stream keeps the rights of its token. So a new token needs a new stream, once the old one has answered all. */
  private renew(stream: Stream): void {
    if (this.frames.underWay) return;
    this.stream = undefined;
    stream.cancel();
    this.connect();
  }

  private connect(): void {
    if (this.connecting || this.pausing !== undefined || this.closed || this.frames.idle) return;
    if (this.channel.connected) return this.open();
    this.connecting = true;
    const { turn } = this.channel.route;
    this.channel.ready().then(
      () => {
        this.connecting = false;
        this.connect();
      },
      (reason: unknown) => {
        const error = reason as PenstockError;
        this.connecting = false;
        if (this.failFast && this.triedAll(turn)) this.frames.giveUp(error);
        else this.frames.onTime(elapsed(), error);
        this.settled();
        if (this.channel.route.inCluster) this.pause();
      },
    );
  }

  private open(): void {
    this.#token = this.channel.options.token?.fresh();
    const { route } = this.channel;
    const { turn } = route;
    let left = false;
    const stream = this.channel.open(taskServiceEnqueueStream.path, {
      message: (bytes) => {
        const response = decodeEnqueueStreamResponse(new Reader(bytes), bytes.length);
        if (response.errorCode === unavailable) {
          const error = statusError(response.errorCode, response.errorMessage, response.errorDetails);
          // The stream is left for one to the leader.
          left = route.inCluster || error instanceof NotLeader;
          if (left) return stream.cancel(error);
        }
        this.since = undefined;
        this.frames.onAnswer(response, elapsed());
        this.settled();
        if (this.stream !== undefined) this.flush();
      },
      end: (error) => {
        if (this.stream !== stream) return;
        this.stream = undefined;
        if (this.closed) return;
        // That one frame was not taken says nothing of the others.
        const why = left ? new PenstockError('UNAVAILABLE', error!.message) : (error ?? gone());
        this.frames.onCut(why, elapsed(), why.code !== 'UNAVAILABLE' || this.triedAll(turn));
        this.settled();
        if (route.inCluster) this.pause();
        else this.connect();
      },
    });
    this.stream = stream;
    stream.onDrain(() => this.flush());
    this.flush();
  }

  /** Whether calls that fail fast give up, now that this turn has failed. Later ones have the whole list again. */
  private triedAll(turn: Turn): boolean {
    const tried = this.channel.route.triedAll((this.since ??= turn));
    if (tried) this.since = undefined;
    return tried;
  }

  /** A follower takes connections and refuses at once, so the search for the leader needs pauses of its own. */
  private pause(): void {
    // The keeper holds the process while there are calls.
    this.pausing = setTimeout(() => {
      this.pausing = undefined;
      this.flush();
    }, this.channel.pauseLeft()).unref();
  }

  private keep(): void {
    // What has arrived while the process was busy is read first.
    setImmediate(() => {
      this.frames.onTime(elapsed(), this.channel.failure);
      this.settled();
      this.flush();
    });
  }

  /** After calls were answered. */
  private settled(): void {
    while (this.roomHead < this.room.length && (this.closed || this.frames.bytes < this.bytesMax)) {
      this.room[this.roomHead++]!();
    }
    if (this.roomHead === this.room.length) {
      this.room = [];
      this.roomHead = 0;
    }
    if (this.keeper === undefined || !this.frames.idle) return;
    clearInterval(this.keeper);
    this.keeper = undefined;
    this.channel.release();
  }
}
