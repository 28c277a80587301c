// What an EnqueueStream carries and when: pure logic, with time as an argument.
//
// Calls that were made while a frame was under way go together in the next one. A frame keeps its number until it is
// answered: after a cut it is sent again, and the broker, which remembers numbers for 10 minutes, answers with the same
// tasks. A frame is stored as a whole or not at all; when one of several calls is refused, each is sent again alone.
//
// A frame waits for earlier frames with one of its FIFO keys, so that a quota's rejection cannot reorder them. After
// such a rejection, each queue of the frame gets a lane: frames of its own, which are sent one at a time.
import { invalidField, PenstockError, type ErrorCode } from './errors';
import { decodeEnqueueStreamRequest, type EnqueueResult, type EnqueueStreamResponse } from './gen/messages';
import { lacksRoom } from './many/outcome';
import type { OfQueues } from './placement';
import { backoff, RetryBudget, type Bounds } from './rpc/pause';
import { OutdatedBroker } from './rpc/protocol';
import { NotLeader, statusError } from './rpc/status';
import { messageWriter, sealMessage } from './rpc/stream';
import { Reader, type Writer } from './wire';

/** A frame is closed at this size; a larger call travels alone. */
const frameBytes = 1 << 20;
const frameTasks = 1000;
/** With so many frames under way a small one waits for an answer: a message costs far more than a task in it. */
const framesUnderWay = 3;
const smallFrameTasks = 64;
const smallFrameBytes = 64 << 10;
/** The broker remembers a frame for 10 minutes. After this time it is not sent again. */
const sendAgain = 9 * 60_000;
const tasksTag = 26; // EnqueueStreamRequest.tasks

/** Results of a call's tasks are those from `first` on. */
export type Done = (error: PenstockError | undefined, results: readonly EnqueueResult[], first: number) => void;

export type Routing = readonly {
  queue?: string | undefined;
  key?: string | undefined;
  uniqueKey?: { key?: string | undefined } | undefined;
}[] & { divisible?: boolean };

interface Lane {
  /** The unsent frame that takes further calls. */
  tail?: Frame | undefined;
  refusal?: PenstockError;
}

export interface Call {
  /** Undefined if its tasks have several. */
  queue: string | undefined;
  /** Only if its tasks have several. */
  queues: (string | undefined)[] | undefined;
  /** Its FIFO keys and unique keys, each with its queue. */
  keys: string[] | undefined;
  tasks: number;
  start: number;
  end: number;
  deadline: number;
  /** Undefined: answered, or nobody waits any more. */
  done: Done | undefined;
  /** Its bytes count no longer. They may stay in the frame, whose number stands for all of its tasks. */
  settled: boolean;
  /** Its caller sends fewer tasks instead of waiting until a queue has room for all. */
  divisible?: boolean;
}

export interface Frame {
  number: number;
  /** Its place in the order of sending: its number, or that of the frame it was split from. */
  rank: number;
  writer: Writer;
  calls: Call[];
  tasks: number;
  /** The earliest deadline of its calls. */
  due: number;
  /** The broker asked for patience until then. */
  notBefore: number;
  /** The first time that may have brought it to the broker. */
  firstSent: number;
  /** The broker's last answer, if that was to come again, and how often it was in a row. */
  refusal: PenstockError | undefined;
  refusals: number;
  /** It was sent, and no answer said what became of it. */
  inDoubt: boolean;
  /** At least once. */
  sent: boolean;
  /** A call has failed while its tasks are still in the frame. */
  hasFailedCall: boolean;
  lane: Lane | undefined;
  /** The numbers of earlier frames with one of its FIFO keys. */
  after: Set<number> | undefined;
}

export interface FrameOptions {
  producerId: Buffer;
  partition: number;
  failFast: boolean;
  reconnect: Bounds;
}

export class EnqueueFrames {
  /** Bytes of calls that are not answered. */
  bytes = 0;
  private nextNumber = 1;
  private filling: Frame | undefined;
  private waiting: Frame[] = [];
  private readonly inFlight = new Map<number, Frame>();
  private readonly budget = new RetryBudget();
  /** The largest message that the broker takes, once it has refused one. */
  private messageMax = Infinity;
  private sizeHint = 1024;
  private readonly lanes = new Map<string | undefined, Lane>();
  private readonly lastWithKey = new Map<string, number>();

  constructor(private readonly options: FrameOptions) {}

  get idle(): boolean {
    return this.filling === undefined && this.waiting.length === 0 && this.inFlight.size === 0;
  }

  /** Whether frames were sent on this stream that are not answered yet. */
  get underWay(): boolean {
    return this.inFlight.size > 0;
  }

  /** How long the oldest frame in flight with an expired call has waited. Ask before `onTime` fails that call. */
  overdueFor(now: number): number | undefined {
    for (const frame of this.inFlight.values()) if (now >= frame.due) return now - frame.firstSent;
    return undefined;
  }

  /** Adds a call, whose tasks `encode` writes one by one. What that throws, this throws, and nothing was added. */
  add(
    tasks: number,
    encode: (w: Writer, index: number) => void,
    deadline: number,
    done: Done,
    routing: Routing = [],
  ): Call {
    const frame = (this.filling ??= this.newFrame(this.lanes.size > 0 ? 256 : this.sizeHint));
    const { writer } = frame;
    const start = writer.pos;
    try {
      for (let i = 0; i < tasks; i++) {
        writer.tag(tasksTag);
        const at = writer.begin();
        encode(writer, i);
        writer.end(at);
      }
      if (writer.pos - start > this.messageMax) throw tooLarge(tasks, writer.pos - start, this.messageMax);
    } catch (error) {
      writer.pos = start;
      if (frame.calls.length === 0) this.filling = undefined;
      throw error;
    }
    let queue = routing[0]?.queue;
    let keys: string[] | undefined;
    for (const task of routing) {
      if (task.queue !== queue) queue = undefined;
      if (task.key) (keys ??= []).push(`${task.queue ?? ''} ${task.key}`);
      if (task.uniqueKey?.key) (keys ??= []).push(`${task.queue ?? ''} ${task.uniqueKey.key}`);
    }
    const queues = queue === undefined ? routing.map((task) => task.queue) : undefined;
    const call: Call = { queue, queues, keys, tasks, start, end: writer.pos, deadline, done, settled: false };
    if (routing.divisible) call.divisible = true;
    this.bytes += call.end - call.start;
    this.budget.onCall();
    if (this.lanes.size > 0 || this.overflows(frame, writer.pos, tasks)) {
      const bytes = Buffer.from(writer.buffer.subarray(start, call.end));
      writer.pos = start;
      if (frame.calls.length === 0) this.filling = undefined;
      this.place(bytes, call);
    } else {
      this.noteKeys(call, frame);
      frame.calls.push(call);
      frame.tasks += tasks;
      frame.due = Math.min(frame.due, deadline);
    }
    return call;
  }

  /** The frame to send now, as a message; it is under way then. */
  next(now: number): Buffer | undefined {
    if (this.filling === undefined && this.waiting.length === 0) return undefined;
    const isHeld = this.findHeld();
    let frame = this.waiting.find(
      (one) =>
        !isHeld(one) &&
        one.notBefore <= now &&
        now < one.firstSent + sendAgain &&
        (one.refusals === 0 || this.budget.take(now)),
    );
    if (frame !== undefined) {
      this.waiting.splice(this.waiting.indexOf(frame), 1);
    } else {
      if (this.filling === undefined || this.mayGrow(this.filling) || isHeld(this.filling)) return undefined;
      this.seal();
      frame = this.waiting.pop()!;
    }
    frame.sent = true;
    if ((frame.lane !== undefined || frame.hasFailedCall) && frame.firstSent === Infinity && !frame.inDoubt) {
      // Calls that were told that nothing is stored must not be sent.
      for (const [bytes, call] of this.unpack(frame)) this.append(bytes, call, frame);
      if (frame.calls.length === 0) return this.next(now);
      this.finish(frame);
    }
    frame.firstSent = Math.min(frame.firstSent, now);
    this.inFlight.set(frame.number, frame);
    return frame.writer.written();
  }

  onAnswer(response: EnqueueStreamResponse, now: number): void {
    const frame = this.inFlight.get(response.frameNumber);
    if (frame === undefined) return;
    this.inFlight.delete(frame.number);
    if (response.errorCode === 0) {
      if (frame.refusals > 0) this.budget.onTaken();
      let first = 0;
      for (const call of frame.calls) {
        this.settle(call, undefined, response.results, first);
        first += call.tasks;
      }
      return;
    }
    const error = statusError(response.errorCode, response.errorMessage, response.errorDetails);
    // The right may have been taken away after the frame was stored. Under new numbers its calls would be stored twice.
    if (error.code === 'PERMISSION_DENIED' && frame.inDoubt) return this.deny(frame, error);
    if (error.code === 'UNAVAILABLE') frame.inDoubt = true;
    const busy = error.code === 'RESOURCE_EXHAUSTED' && response.retryDelay !== undefined;
    if (error.limit?.startsWith('quota.')) {
      const shared = frame.calls.length > 1;
      // A frame keeps its number if an earlier copy may still arrive.
      if (shared && (!busy || (frame.lane === undefined && !frame.inDoubt))) return this.regroup(frame);
      if (busy && frame.lane === undefined) {
        const lanes = this.lanes.size;
        frame.lane = this.openLanes(frame)[0];
        this.inFlight.set(frame.number, frame); // so that the unsent calls wait for its keys
        if (this.lanes.size > lanes) this.regroup(this.newFrame(256));
        this.inFlight.delete(frame.number);
      }
      if (busy && frame.lane !== undefined) frame.lane.refusal = error;
    }
    if (error.code !== 'UNAVAILABLE' && !busy) return this.splitInOrder(frame, error);
    // The broker has nothing to remember of one that it was too busy for.
    if (busy && frame.refusal?.code !== 'UNAVAILABLE') frame.firstSent = Infinity;
    frame.refusal = error;
    frame.notBefore = now + (response.retryDelay ?? 0) + backoff(this.options.reconnect, ++frame.refusals);
    this.putBack([frame]);
    this.onTime(now, error);
  }

  /** The stream ended: what was under way is sent again on the next one. `triedAll`: no other address is left. */
  onCut(error: PenstockError, now: number, triedAll = true): void {
    if (error.code === 'UNAUTHENTICATED' || error.code === 'PERMISSION_DENIED' || error instanceof OutdatedBroker) {
      // The next stream would be refused in the same way.
      return this.giveUp(error);
    }
    const frames = [...this.inFlight.values()];
    this.inFlight.clear();
    // "Received message larger than max (5242932 vs. 4194304)"
    const max = error.code === 'RESOURCE_EXHAUSTED' ? /larger than max \(\d+ vs\. (\d+)\)/.exec(error.message) : null;
    this.messageMax = max === null ? Infinity : Number(max[1]);
    const fits = (frame: Frame): boolean => frame.writer.pos - 5 <= this.messageMax;
    // Frames that were filled before the limit was known would each end another stream.
    if (max !== null && this.filling !== undefined) this.seal();
    const tooLong = [...frames, ...this.waiting].filter((frame) => !fits(frame));
    const others = frames.filter(fits);
    this.waiting = this.waiting.filter(fits);
    for (const frame of tooLong) {
      this.refuseOrSplit(frame, tooLarge(frame.tasks, frame.writer.pos, this.messageMax));
    }
    for (const frame of others) {
      if (!(error instanceof NotLeader)) frame.inDoubt = true;
      else if (!frame.inDoubt) frame.firstSent = Infinity;
    }
    this.putBack(others);
    if (!this.options.failFast || tooLong.length > 0 || !triedAll) this.onTime(now, error);
    else if (error instanceof NotLeader) this.giveUp(error);
    else this.failAll(unknown('UNAVAILABLE', error.message));
  }

  /**
   * The stream ended over a task of another partition, and took nothing that it has not answered. Each call goes, in its
   * order, to the frames that `framesFor` names, or fails with what that throws.
   */
  handOn(framesFor: (tasks: OfQueues) => EnqueueFrames): void {
    for (const frame of this.inFlight.values()) if (!frame.inDoubt) frame.firstSent = Infinity;
    this.putBack([...this.inFlight.values()]);
    this.inFlight.clear();
    if (this.filling !== undefined) this.seal();
    this.waiting = this.waiting.filter((frame) => {
      // What stays keeps its number, for it may be stored already. A frame that loses a call never was.
      const { calls, writer } = frame;
      frame.calls = [];
      frame.tasks = 0;
      frame.writer = messageWriter(writer.pos);
      for (const call of calls) {
        const bytes = writer.buffer.subarray(call.start, call.end);
        try {
          const other = framesFor(decodeEnqueueStreamRequest(new Reader(bytes), bytes.length).tasks);
          if (other === this) {
            this.append(bytes, call, frame);
          } else if (call.done === undefined) {
            this.settle(call, undefined);
          } else {
            this.bytes -= bytes.length;
            other.adopt(bytes, call);
          }
        } catch (error) {
          this.settle(call, error as PenstockError);
        }
      }
      this.finish(frame);
      return frame.calls.length > 0;
    });
  }

  /** Fails calls whose time is up, and those whose frame would come too late. `why` is what keeps them waiting. */
  onTime(now: number, why?: PenstockError): void {
    const overdue = (frame: Frame, sent: boolean): boolean => {
      const tooOld = !sent && now >= frame.firstSent + sendAgain;
      if (!frame.sent && !this.options.failFast) frame.refusal = frame.lane?.refusal;
      const refused = sent ? undefined : frame.refusal;
      if (now < frame.due && !tooOld && refused === undefined) return false;
      // A frame in doubt is sent again with all of its calls.
      const maybeStored = frame.firstSent !== Infinity || (frame.inDoubt && frame.calls.length > 1);
      const partMayFit = !maybeStored && !frame.inDoubt && refused !== undefined && lacksRoom(refused);
      frame.due = Infinity;
      for (const call of frame.calls) {
        if (call.done === undefined) continue;
        const inVain = refused !== undefined && (this.options.failFast || call.deadline <= frame.notBefore);
        if (call.deadline > now && !inVain && !tooOld && !(partMayFit && call.divisible)) {
          frame.due = Math.min(frame.due, call.deadline);
          continue;
        }
        frame.hasFailedCall = true;
        const text = refused?.message ?? why?.message ?? 'timed out waiting for the broker';
        if (refused !== undefined && (this.options.failFast || !maybeStored)) this.settle(call, refused);
        else if (maybeStored) this.settle(call, unknown('DEADLINE_EXCEEDED', text));
        else this.settle(call, new PenstockError('DEADLINE_EXCEEDED', `${text}; nothing was sent`));
      }
      if (sent || frame.calls.some((call) => call.done !== undefined)) return false;
      for (const call of frame.calls) this.settle(call, undefined);
      return true;
    };
    for (const frame of this.inFlight.values()) overdue(frame, true);
    // A frame that nobody waits for any more is not sent again.
    if (this.waiting.length > 0) this.waiting = this.waiting.filter((frame) => !overdue(frame, false));
    if (this.filling !== undefined && overdue(this.filling, false)) this.filling = undefined;
  }

  forgetIdleKeysAndLanes(): void {
    if (this.lanes.size === 0 && this.lastWithKey.size === 0) return;
    const frames = [...this.inFlight.values(), ...this.waiting];
    const busy = new Set(frames.flatMap((frame) => (frame.lane && frame.sent ? this.openLanes(frame) : [frame.lane])));
    const live = new Set([this.nextNumber, ...frames.map((frame) => frame.number)]);
    for (const [queue, lane] of this.lanes) if (!busy.has(lane)) this.lanes.delete(queue);
    for (const [key, number] of this.lastWithKey) if (!live.has(number)) this.lastWithKey.delete(key);
  }

  failAll(error: PenstockError): void {
    for (const frame of this.takeAll()) for (const call of frame.calls) this.settle(call, error);
  }

  /** Fails all calls, for no broker takes them. Those that one may have stored before are told so. */
  giveUp(error: PenstockError): void {
    for (const frame of this.takeAll()) this.deny(frame, error);
  }

  private takeAll(): Frame[] {
    const frames = [...this.inFlight.values(), ...this.waiting, ...(this.filling ? [this.filling] : [])];
    this.inFlight.clear();
    this.waiting = [];
    this.filling = undefined;
    return frames;
  }

  /** Fails the calls of a frame that is not sent again. */
  private deny(frame: Frame, error: PenstockError): void {
    const told = frame.inDoubt ? unknown(error.code, error.message) : error;
    for (const call of frame.calls) this.settle(call, told);
  }

  private settle(
    call: Call,
    error: PenstockError | undefined,
    results: readonly EnqueueResult[] = [],
    first = 0,
  ): void {
    const { done } = call;
    if (call.settled) return;
    this.bytes -= call.end - call.start;
    call.settled = true;
    call.done = undefined;
    done?.(error, results, first);
  }

  private newFrame(size = this.sizeHint): Frame {
    const writer = messageWriter(size);
    return {
      number: 0,
      rank: 0,
      writer,
      calls: [],
      tasks: 0,
      due: Infinity,
      notBefore: -Infinity,
      firstSent: Infinity,
      refusal: undefined,
      refusals: 0,
      inDoubt: false,
      sent: false,
      hasFailedCall: false,
      lane: undefined,
      after: undefined,
    };
  }

  private mayGrow(frame: Frame): boolean {
    return this.inFlight.size >= framesUnderWay && frame.tasks < smallFrameTasks && frame.writer.pos < smallFrameBytes;
  }

  private seal(rank = this.nextNumber): void {
    const frame = this.filling!;
    this.filling = undefined;
    this.sizeHint = Math.min(Math.max(frame.writer.pos * 1.25, 1024), frameBytes * 1.25) | 0;
    frame.number = this.nextNumber++;
    frame.rank = rank;
    this.finish(frame);
    this.waiting.push(frame);
  }

  /** Writes what a frame has beside its tasks. */
  private finish({ writer, number }: Frame): void {
    writer.tag(10);
    writer.raw(this.options.producerId);
    writer.tag(16);
    writer.long(number, 'frameNumber');
    writer.tag(32);
    writer.long(this.options.partition, 'partition');
    sealMessage(writer);
  }

  /** Whether a call with so many tasks, which would make the frame so long, has to go in the next one. */
  private overflows(frame: Frame, bytes: number, tasks: number): boolean {
    const full = bytes > Math.min(frameBytes, this.messageMax - 64) || frame.tasks + tasks > frameTasks;
    return full && frame.calls.length > 0;
  }

  /** Takes a call that was added to the frames of another partition. */
  private adopt(bytes: Uint8Array, call: Call): void {
    this.bytes += bytes.length;
    this.budget.onCall();
    this.place(bytes, call);
  }

  /** Adds a call to the lane of its queue if there is one, and otherwise to the frame being filled. */
  private place(bytes: Uint8Array, call: Call): void {
    const fits = (frame: Frame): boolean => !this.overflows(frame, frame.writer.pos + bytes.length, call.tasks);
    const lane = this.lanes.get(call.queue);
    if (lane?.tail !== undefined && !lane.tail.sent && fits(lane.tail) && this.waiting.includes(lane.tail)) {
      return this.append(bytes, call, lane.tail);
    }
    const apart = lane !== undefined || (call.queue === undefined && this.lanes.size > 0);
    if (this.filling !== undefined && (apart || !fits(this.filling))) this.seal();
    this.append(bytes, call);
    if (!apart) return;
    this.filling!.lane = lane;
    if (lane !== undefined) lane.tail = this.filling;
    // Later calls must not overtake a call with several queues.
    else for (const other of this.lanes.values()) other.tail = undefined;
    this.seal();
  }

  /** Empties a frame that is not stored, and returns its unanswered calls. */
  private unpack(frame: Frame): [Uint8Array, Call][] {
    const { calls, writer } = frame;
    frame.calls = [];
    frame.tasks = 0;
    frame.writer = messageWriter(writer.pos);
    for (const call of calls) if (call.done === undefined) this.settle(call, undefined);
    return calls.filter((call) => !call.settled).map((call) => [writer.buffer.subarray(call.start, call.end), call]);
  }

  /** Removes the frames that were never sent, and forgets their keys. */
  private takeUnsent(): Frame[] {
    if (this.filling !== undefined) this.seal();
    const unsent = this.waiting.filter((frame) => !frame.sent);
    this.waiting = this.waiting.filter((frame) => frame.sent);
    this.lastWithKey.clear();
    for (const frame of [...this.inFlight.values(), ...this.waiting]) {
      for (const call of frame.calls) this.noteKeys(call, frame);
    }
    return unsent;
  }

  /** Like refuseOrSplit, but the calls stay ahead of all unsent calls. */
  private splitInOrder(rejected: Frame, error: PenstockError): void {
    if (rejected.calls.length === 1 || this.lastWithKey.size === 0) return this.refuseOrSplit(rejected, error);
    const unsent = this.takeUnsent();
    this.refuseOrSplit(rejected, error);
    for (const frame of unsent) {
      for (const [bytes, call] of this.unpack(frame)) this.append(bytes, call);
      if (this.filling === undefined) continue;
      this.filling.lane = frame.lane;
      this.seal();
    }
  }

  /** Moves a rejected frame's calls into lanes, ahead of all unsent calls. */
  private regroup(rejected: Frame): void {
    this.openLanes(rejected);
    const unsent = this.takeUnsent();
    for (const [bytes, call] of this.unpack(rejected)) {
      this.place(bytes, call);
      // A lane's frame is only regrouped if it is larger than the whole quota.
      if (rejected.lane !== undefined) rejected.lane.tail = undefined;
    }
    for (const frame of unsent) for (const [bytes, call] of this.unpack(frame)) this.place(bytes, call);
  }

  private openLanes({ calls }: Frame): Lane[] {
    return calls
      .flatMap((call) => call.queues ?? [call.queue])
      .map((queue = '') => {
        const lane = this.lanes.get(queue) ?? {};
        this.lanes.set(queue, lane);
        return lane;
      });
  }

  private noteKeys({ keys }: Call, frame: Frame): void {
    if (keys === undefined) return;
    const number = frame.number || this.nextNumber;
    for (const key of keys) {
      const last = this.lastWithKey.get(key) ?? number;
      if (last < number) (frame.after ??= new Set()).add(last);
      this.lastWithKey.set(key, Math.max(last, number));
    }
  }

  /** Returns a test for whether a frame must wait for an earlier one of its lane or FIFO keys. */
  private findHeld(): (frame: Frame) => boolean {
    if (this.lanes.size === 0 && this.lastWithKey.size === 0) return () => false;
    const heads = new Map<Lane, Frame>();
    const pending = new Set(this.inFlight.keys());
    for (const frame of [...this.inFlight.values(), ...this.waiting]) {
      if (frame.lane !== undefined && !heads.has(frame.lane)) heads.set(frame.lane, frame);
      // Outside a lane, waiting for a rejected frame would delay the calls of other queues.
      if (frame.refusals === 0 || frame.lane !== undefined) pending.add(frame.number);
    }
    return (frame) =>
      (frame.lane !== undefined && heads.get(frame.lane) !== frame) ||
      [...(frame.after ?? [])].some((number) => pending.has(number));
  }

  private append(bytes: Uint8Array, call: Call, frame = (this.filling ??= this.newFrame())): void {
    const start = frame.writer.pos;
    frame.writer.need(bytes.length);
    frame.writer.buffer.set(bytes, start);
    frame.writer.pos += bytes.length;
    this.noteKeys(call, frame);
    call.start = start;
    call.end = frame.writer.pos;
    frame.calls.push(call);
    frame.tasks += call.tasks;
    frame.due = Math.min(frame.due, call.deadline);
  }

  /** Nothing of it was stored, and only some of its calls are to blame. */
  private refuseOrSplit(frame: Frame, error: PenstockError): void {
    if (frame.calls.length === 1) return this.settle(frame.calls[0]!, error);
    if (this.filling !== undefined) this.seal();
    for (const call of frame.calls) {
      if (call.done === undefined) {
        this.settle(call, error);
        continue;
      }
      this.append(frame.writer.buffer.subarray(call.start, call.end), call);
      this.seal(frame.rank);
    }
  }

  private putBack(frames: readonly Frame[]): void {
    this.waiting = [...this.waiting, ...frames].sort((a, b) => a.rank - b.rank || a.number - b.number);
  }
}

function unknown(code: ErrorCode, why: string): PenstockError {
  return new PenstockError(code, `${why}; the outcome is unknown`);
}

function tooLarge(tasks: number, bytes: number, max: number): PenstockError {
  const remedy = tasks === 1 ? 'pass large data in the option files' : 'call enqueueAll, which splits the tasks';
  return invalidField(
    tasks === 1 ? 'payload' : 'tasks',
    `the request is ${bytes} bytes, but the broker accepts at most ${max}; see limits.message, or ${remedy}`,
    { limit: 'limits.message' },
  );
}
