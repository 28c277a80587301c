// Brings enqueues to the broker, many to a message, without anybody having to wait for company.
//
// A stream is for one partition of a cluster, at first for partition 0. When a broker tells of others, each gets a stream
// with its own search for the leader, so that one without a leader holds up no other.
import { randomBytes } from 'node:crypto';
import { EnqueueFrames, type Call, type Done, type Routing } from './enqueue_frames';
import { PenstockError } from './errors';
import { setPending } from './exit_warning';
import { decodeEnqueueStreamResponse, taskServiceEnqueueStream } from './gen/messages';
import { Placement, type OfQueues } from './placement';
import { gone } from './rpc/calls';
import { Channel } from './rpc/channel';
import type { Liveness } from './rpc/liveness';
import { backoff, elapsed } from './rpc/pause';
import type { Turn } from './rpc/route';
import { endedEarly, NotLeader, OtherPartition, statusError } from './rpc/status';
import type { Stream } from './rpc/stream';
import type { Token } from './rpc/token';
import { clearInterval, clearTimeout, nextTick, setImmediate, setInterval, setTimeout } from './timers';
import { Reader, type Writer } from './wire';

/** How often calls whose time is up are looked for, and a broker that was away is tried. */
const keepTime = 100;
const unavailable = 14;

export class EnqueueStreams {
  private placement = new Placement();
  /** By their partitions. */
  private readonly streams: (EnqueueStream | undefined)[];
  /** Of all streams but the first, which uses the client's. */
  private readonly channels: Channel[] = [];
  private closed = false;

  constructor(
    private readonly channel: Channel,
    readonly failFast: boolean,
    readonly bytesMax: number,
  ) {
    this.streams = [new EnqueueStream(this, channel, 0)];
  }

  /** The stream for a call's tasks. Throws if they are of two partitions. */
  for(tasks: OfQueues): EnqueueStream {
    if (this.closed) throw gone();
    const partition = this.placement.ofCall(tasks);
    return (this.streams[partition] ??= this.open(partition));
  }

  /** False: it is no news. */
  learn(partitions: string): boolean {
    if (partitions === this.placement.text) return false;
    this.placement = new Placement(partitions);
    return true;
  }

  /** After calls were handed on. */
  wake(): void {
    for (const stream of this.streams) stream?.wake();
  }

  close(): void {
    this.closed = true;
    for (const stream of this.streams) stream?.close();
    for (const channel of this.channels) channel.close();
  }

  private open(partition: number): EnqueueStream {
    const channel = new Channel(this.channel.options);
    this.channels.push(channel);
    return new EnqueueStream(this, channel, partition);
  }
}

class EnqueueStream {
  private readonly frames: EnqueueFrames;
  private stream: Stream | undefined;
  /** Of the stream's connection. */
  private liveness: Liveness | undefined;
  /** That the stream was opened with; private to the language, so that `console.log` does not find it. */
  #token: string | undefined;
  private connecting = false;
  private awaitingToken = false;
  /** In a cluster: until the next address is tried. */
  private pausing: NodeJS.Timeout | undefined;
  /** The first turn that has failed since the last answer. */
  private since: Turn | undefined;
  private flushing = false;
  /** Whether unanswered calls keep the process alive. */
  private holding = false;
  /** Runs until a tick finds no call, so that consecutive calls share one timer. */
  private keeper: NodeJS.Timeout | undefined;
  /** Calls that wait for room, in their order, from `roomHead` on. */
  private room: { tasks: OfQueues; add: () => void }[] = [];
  private roomHead = 0;
  /** Streams in a row that have ended over partitions that were known. */
  private disputes = 0;
  /** Since the last response. A proxy without a broker accepts connections, so their backoff does not apply. */
  private disconnects = 0;
  private lastDisconnect: PenstockError | undefined;
  private closed = false;

  constructor(
    private readonly all: EnqueueStreams,
    private readonly channel: Channel,
    partition: number,
  ) {
    const { reconnect } = channel.options;
    this.frames = new EnqueueFrames({ producerId: randomBytes(16), partition, failFast: all.failFast, reconnect });
  }

  /** Whether too much is on its way already. Then a call has to wait for its turn: see `whenRoom`. */
  get full(): boolean {
    return this.room.length > 0 || this.frames.bytes >= this.all.bytesMax;
  }

  /** `add` is called when there is room, and adds the call at once. */
  whenRoom(tasks: OfQueues, add: () => void): void {
    this.room.push({ tasks, add });
  }

  /** One call: tasks that are stored together or not at all. Throws if one of them cannot be written. */
  add(tasks: Routing, encode: (w: Writer, index: number) => void, timeout: number, done: Done): Call {
    const call = this.frames.add(tasks.length, encode, elapsed() + timeout, done, tasks);
    this.begin();
    return call;
  }

  /** Looks after calls that another stream may have handed on to this one. */
  wake(): void {
    if (!this.frames.idle) this.begin();
    this.settled();
  }

  private begin(): void {
    if (!this.holding) {
      this.holding = true;
      // The process lives until all is answered.
      this.channel.hold();
      setPending(this, true);
      (this.keeper ??= setInterval(() => this.keep(), keepTime)).ref();
    }
    if (!this.flushing) {
      this.flushing = true;
      nextTick(() => this.flush());
    }
  }

  close(): void {
    this.closed = true;
    clearTimeout(this.pausing);
    clearInterval(this.keeper);
    this.frames.failAll(gone());
    this.stream?.cancel(gone());
    this.settled();
  }

  private flush(): void {
    this.flushing = false;
    if (this.stream === undefined) return this.connect();
    const now = elapsed();
    if (this.liveness?.stale) {
      this.frames.onCut(new PenstockError('UNAVAILABLE', 'the connection stopped responding'), now, false);
      return this.renew(this.stream);
    }
    const { token } = this.channel.options;
    if (token !== undefined) {
      if (this.awaitsToken(token)) return;
      if (token.current(now) !== this.#token) return this.renew(this.stream);
    }
    while (!this.stream.full) {
      const message = this.frames.next(now);
      if (message === undefined) return;
      this.stream.send(message);
    }
  }

  /** Returns true if the token function must return first. The flush is repeated then. */
  private awaitsToken(token: Token): boolean {
    if (this.awaitingToken) return true;
    const renewal = this.frames.idle ? undefined : token.renew();
    if (renewal === undefined) return false;
    this.awaitingToken = true;
    renewal.then(
      () => {
        this.awaitingToken = false;
        if (!this.closed) this.flush();
      },
      (error: unknown) => {
        this.awaitingToken = false;
        // Frames in flight still get their responses, and the last of those repeats the flush.
        if (!this.frames.underWay) this.frames.giveUp(error as PenstockError);
        this.settled();
      },
    );
    return true;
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
        if (this.all.failFast && this.triedAll(turn)) this.frames.giveUp(error);
        else this.frames.onTime(elapsed(), error);
        this.settled();
        if (this.channel.route.inCluster) this.pause();
      },
    );
  }

  private open(): void {
    const { token } = this.channel.options;
    if (token !== undefined && this.awaitsToken(token)) return;
    this.#token = token?.fresh();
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
        this.disputes = 0;
        this.disconnects = 0;
        this.lastDisconnect = undefined;
        this.frames.onAnswer(response, elapsed());
        this.settled();
        if (this.stream !== undefined && !this.frames.idle) this.flush();
      },
      end: (error) => {
        if (this.stream !== stream) return;
        this.stream = undefined;
        if (this.closed) return;
        if (error instanceof OtherPartition) return this.handOn(error);
        // That one frame was not taken says nothing of the others.
        const why = left ? new PenstockError('UNAVAILABLE', error!.message) : (error ?? endedEarly());
        this.lastDisconnect = why;
        this.frames.onCut(why, elapsed(), why.code !== 'UNAVAILABLE' || this.triedAll(turn));
        this.settled();
        if (route.inCluster && error?.code === 'UNAVAILABLE') this.pause();
        else if (this.disconnects++ === 0 || this.frames.idle) this.connect();
        else this.pause(this.channel.pause(backoff(this.channel.options.reconnect, this.disconnects)));
      },
    });
    this.stream = stream;
    this.liveness = this.channel.liveness;
    stream.onDrain(() => this.flush());
    this.flush();
  }

  /** Gives each call to the stream of its partition. No later call comes in between, so none overtakes. */
  private handOn(error: OtherPartition): void {
    this.since = undefined;
    // Brokers that differ about the partitions are not asked in a loop.
    if (!this.all.learn(error.partitions)) this.pause(backoff(this.channel.options.reconnect, ++this.disputes));
    this.frames.handOn((tasks) => this.all.for(tasks).frames);
    const waiting = this.room.slice(this.roomHead);
    this.room = [];
    this.roomHead = 0;
    for (const call of waiting) {
      try {
        this.all.for(call.tasks).room.push(call);
      } catch {
        call.add(); // which fails in the same way, and tells its caller
      }
    }
    this.all.wake();
  }

  /** Whether calls that fail fast give up, now that this turn has failed. Later ones have the whole list again. */
  private triedAll(turn: Turn): boolean {
    const tried = this.channel.route.triedAll((this.since ??= turn));
    if (tried) this.since = undefined;
    return tried;
  }

  /** A follower takes connections and refuses at once, so the search for the leader needs pauses of its own. */
  private pause(time = this.channel.pauseLeft()): void {
    // The keeper holds the process while there are calls.
    this.pausing = setTimeout(() => {
      this.pausing = undefined;
      this.flush();
    }, time).unref();
  }

  private keep(): void {
    if (!this.holding) {
      clearInterval(this.keeper);
      this.keeper = undefined;
      return;
    }
    // What has arrived while the process was busy is read first.
    setImmediate(() => {
      const now = elapsed();
      const waited = this.frames.overdueFor(now);
      if (waited !== undefined) this.liveness?.timedOut(waited);
      this.frames.onTime(now, this.channel.failure ?? this.lastDisconnect);
      this.frames.forgetIdleKeysAndLanes();
      this.settled();
      this.flush();
    });
  }

  /** After calls were answered. */
  private settled(): void {
    while (this.roomHead < this.room.length && (this.closed || this.frames.bytes < this.all.bytesMax)) {
      this.room[this.roomHead++]!.add();
    }
    if (this.roomHead === this.room.length) {
      this.room = [];
      this.roomHead = 0;
    }
    if (!this.holding || !this.frames.idle) return;
    this.frames.forgetIdleKeysAndLanes();
    this.holding = false;
    this.keeper?.unref();
    this.channel.release();
    setPending(this, false);
  }
}
