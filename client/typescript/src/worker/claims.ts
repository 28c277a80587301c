// Who has a task that was delivered: the thread that talks to the broker may take it back until the main thread begins
// its handler. Both see the same memory, so that a main thread that is blocked by a handler holds up nobody.
import { performance } from '../timers';

const free = 0;
const waiting = 1;
const takenBack = 2;
const started = 3;
const finished = 4;
const timedOut = 5;

export interface ClaimsMemory {
  states: SharedArrayBuffer;
  starts: SharedArrayBuffer;
}

/** When this thread's `performance.now()` was zero, on a monotonic clock that all threads of the process share. */
export function clockOrigin(): number {
  return process.uptime() * 1000 - performance.now();
}

export class Claims {
  private readonly states: Int32Array;
  private readonly starts: Float64Array;
  readonly size: number;

  constructor(readonly memory: ClaimsMemory) {
    this.states = new Int32Array(memory.states);
    this.starts = new Float64Array(memory.starts);
    this.size = this.starts.length;
  }

  static make(size: number): Claims {
    return new Claims({
      states: new SharedArrayBuffer(4 * (size + 1)),
      starts: new SharedArrayBuffer(8 * size),
    });
  }

  /** The thread puts a task into a free place. */
  offer(index: number): void {
    Atomics.store(this.states, index, waiting);
  }

  /** The main thread begins a handler. False: the task was taken back. */
  start(index: number, time: number): boolean {
    this.starts[index] = time;
    return Atomics.compareExchange(this.states, index, waiting, started) === waiting;
  }

  /** The thread takes a task back. False: its handler has begun. */
  takeBack(index: number): boolean {
    return Atomics.compareExchange(this.states, index, waiting, takenBack) === waiting;
  }

  /** The main thread ends a handler. False: the attempt has timed out before. */
  finish(index: number): boolean {
    return Atomics.compareExchange(this.states, index, started, finished) === started;
  }

  /** The thread fails an attempt for its run timeout. False: its handler has ended before. */
  timeOut(index: number): boolean {
    return Atomics.compareExchange(this.states, index, started, timedOut) === started;
  }

  /** When the handler began; undefined: it has not. */
  startOf(index: number): number | undefined {
    return Atomics.load(this.states, index) >= started ? this.starts[index] : undefined;
  }

  isTakenBack(index: number): boolean {
    return Atomics.load(this.states, index) === takenBack;
  }

  free(index: number): void {
    Atomics.store(this.states, index, free);
  }

  /** Whether the thread wants to be woken when handlers begin. */
  get wantsStarts(): boolean {
    return Atomics.load(this.states, this.size) === 0;
  }

  set wantsStarts(wants: boolean) {
    Atomics.store(this.states, this.size, wants ? 0 : 1);
  }
}
