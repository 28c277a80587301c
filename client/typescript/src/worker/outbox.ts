// What a worker has to tell the broker of its tasks: outcomes, which are repeated until they are acknowledged, and what
// handlers said before, which goes first.
import { encodeTaskOutcome } from '../gen/messages';
import { Writer } from '../wire';
import type { Completions, Fate } from './completions';
import { Confirmations } from './confirmations';
import type { AttemptName } from './protocol';
import { cut } from './text';

// Fields of WorkRequest and its parts.
const outcomesTag = 42;
const progressTag = 50;
const logsTag = 58;
const frameNumberTag = 72;

/** An upper bound on what a part of a frame takes besides its content, the frame's number included. */
export const partBytes = 128;

/** Why an outcome of this size can never be sent; undefined if it fits. */
export function oversizeProblem(size: number, messageBytes: number): string | undefined {
  if (size + 2 * partBytes <= messageBytes) return undefined;
  return (
    `the outcome has ${size} bytes, follow-up tasks included, and does not fit the broker's limits.message of ` +
    `${messageBytes} bytes; enqueue the tasks with a client, or raise the limit`
  );
}

/** The fields task_id and fencing_token as they came: all that is told of a task begins with the same two. */
export type Lease = Uint8Array;

export interface Checkpoint {
  state: Uint8Array;
  /** Encoded as fields of a ProgressReport. */
  followUps: Uint8Array;
}

export interface Outcome {
  id: string;
  task: AttemptName;
  lease: Lease;
  /** The task's type, while this is a completion that the metrics have not counted. */
  uncounted: string | undefined;
  /** How many handlers had ended before. */
  sequence: number;
  sent: boolean;
  /** The field of TaskOutcome that says how it ended, encoded. */
  bytes: Uint8Array;
  from: number;
  to: number;
  /** Milliseconds; 0: its handler never began. */
  duration: number;
  /** The last progress and the checkpoint. They are sent again if the connection breaks before the acknowledgement. */
  lastReport: Progress | undefined;
}

interface Progress {
  lease: Lease;
  percent: number;
  text: string;
  checkpoint: Checkpoint | undefined;
}

interface Log {
  lease: Lease;
  lines: { time: number; text: string }[];
}

export class Outbox {
  /** Ids of tasks that are dead once their outcomes are acknowledged. */
  readonly deaths = new Confirmations<string>();
  private pending: Outcome[] = [];
  private unacknowledged: { number: number; outcomes: Outcome[] }[] = [];
  private readonly progress = new Map<string, Progress>();
  private readonly logs = new Map<string, Log>();
  private nextFrame = 1;

  constructor(
    private readonly warn: (taskId: string, text: string) => void,
    private readonly completions: Completions,
    private readonly onOversized: (outcome: Outcome, message: string) => void,
  ) {}

  /** The number that the next numbered frame gets. */
  get frameNumber(): number {
    return this.nextFrame;
  }

  get empty(): boolean {
    return this.pending.length === 0 && this.progress.size === 0 && this.logs.size === 0;
  }

  /** Every outcome has reached the broker's disk. */
  get settled(): boolean {
    return this.pending.length === 0 && this.unacknowledged.length === 0;
  }

  get oldest(): Outcome | undefined {
    return this.unacknowledged[0]?.outcomes[0] ?? this.pending[0];
  }

  /** Infinity if the outcome has not been sent on the current stream. */
  frameOf(outcome: Outcome): number {
    return this.unacknowledged.find(({ outcomes }) => outcomes.includes(outcome))?.number ?? Infinity;
  }

  /** All outcomes that are not acknowledged, oldest first. */
  outcomes(): Outcome[] {
    return [...this.unacknowledged.flatMap(({ outcomes }) => outcomes), ...this.pending];
  }

  addOutcome(outcome: Outcome, done: boolean): void {
    const unsent = done ? this.progress.get(outcome.id) : undefined;
    if (unsent !== undefined) unsent.checkpoint = undefined; // no attempt follows that needs it
    this.pending.push(outcome);
  }

  /** Of several reports the last counts, and the last checkpoint. */
  setProgress(id: string, lease: Lease, percent: number, text: string, checkpoint: Checkpoint | undefined): void {
    const told = this.progress.get(id);
    const before = told?.lease === lease ? told.checkpoint : undefined;
    this.progress.set(id, { lease, percent, text, checkpoint: checkpoint ?? before });
  }

  addLog(id: string, lease: Lease, time: number, text: string): void {
    let log = this.logs.get(id);
    if (log?.lease !== lease) this.logs.set(id, (log = { lease, lines: [] }));
    log.lines.push({ time, text });
  }

  acknowledged(frame: number): void {
    while (this.unacknowledged.length > 0 && this.unacknowledged[0]!.number <= frame) {
      for (const outcome of this.unacknowledged.shift()!.outcomes) this.count(outcome, 'completed');
    }
  }

  count(outcome: Outcome, fate: Fate): void {
    if (outcome.uncounted !== undefined) this.completions.add(outcome.uncounted, fate, outcome.duration);
    outcome.uncounted = undefined;
  }

  /** A new leader does not say whether a completion arrived. If it was sent, usually only its acknowledgement is lost. */
  private countUnanswered(outcome: Outcome): void {
    this.count(outcome, outcome.sent ? 'completed' : 'lost');
  }

  /** On a new stream all is told again, before anything newer. */
  repeat(): void {
    this.deaths.onNewStream();
    this.pending = this.outcomes();
    this.unacknowledged = [];
  }

  /** The last reports may not have arrived. They go before the outcomes. */
  repeatReports(): void {
    for (const { id, lastReport } of this.pending) if (lastReport !== undefined) this.progress.set(id, lastReport);
  }

  /** The broker does not want to hear of a task any more. */
  forget(id: string, outcomesToo: boolean): void {
    this.progress.delete(id);
    this.logs.delete(id);
    if (!outcomesToo) return;
    for (const outcome of this.pending) if (outcome.id === id) this.countUnanswered(outcome);
    this.pending = this.pending.filter((outcome) => outcome.id !== id);
  }

  /** Another session counts anew. */
  clear(): void {
    for (const outcome of this.outcomes()) this.countUnanswered(outcome);
    this.pending = [];
    this.unacknowledged = [];
    this.progress.clear();
    this.logs.clear();
    this.nextFrame = 1;
  }

  /**
   * Fills the frame in `w` up to `target` bytes. A larger part travels alone, in a frame of at most `limit` bytes.
   * With `numbered`, the frame gets a number even without outcomes.
   */
  write(w: Writer, target: number, limit: number, numbered: boolean): void {
    const begin = w.pos;
    const fits = (size: number): boolean => w.pos + size + partBytes <= (w.pos === begin ? limit : target);
    let count = 0;
    // Reports about a task go before its outcome, because the broker ignores them afterwards.
    if (this.writeProgress(w, limit, fits) && this.writeLogs(w, limit, fits)) {
      for (const outcome of this.pending) {
        this.rejectIfOversized(outcome, limit);
        if (!fits(outcome.to - outcome.from)) break;
        writeOutcome(w, outcome);
        outcome.sent = true;
        if (this.deaths.size > 0) this.deaths.sent(outcome.id, this.nextFrame);
        count++;
      }
    }
    if (count > 0) this.unacknowledged.push({ number: this.nextFrame, outcomes: this.pending.splice(0, count) });
    if (count > 0 || numbered) this.writeNumber(w);
  }

  writeNumber(w: Writer): number {
    w.tag(frameNumberTag);
    w.long(this.nextFrame, 'frameNumber');
    return this.nextFrame++;
  }

  /** The limit may have been unknown, or higher, when the handler ended. */
  private rejectIfOversized(outcome: Outcome, limit: number): void {
    const message = oversizeProblem(outcome.to - outcome.from, limit);
    if (message === undefined) return;
    const w = new Writer();
    encodeTaskOutcome(w, { failed: { reject: true, error: { type: 'RejectError', message } } });
    this.onOversized(outcome, message);
    Object.assign(outcome, { bytes: w.buffer, from: 0, to: w.pos });
  }

  /** False: the frame is full. */
  private writeProgress(w: Writer, limit: number, fits: (size: number) => boolean): boolean {
    for (const [id, report] of this.progress) {
      const { checkpoint } = report;
      const size =
        Buffer.byteLength(report.text) + (checkpoint ? checkpoint.state.length + checkpoint.followUps.length : 0);
      if (size + 2 * partBytes > limit) {
        this.warn(
          id,
          `the checkpoint of task ${id} is not saved: it exceeds the broker's limits.message of ${limit} bytes`,
        );
        this.progress.delete(id);
        continue;
      }
      if (!fits(size)) return false;
      w.tag(progressTag);
      const at = w.begin();
      w.copy(report.lease);
      w.tag(25);
      w.double(report.percent, 'percent');
      w.tag(34);
      w.string(report.text, 'text');
      if (checkpoint !== undefined) {
        w.tag(42);
        w.raw(checkpoint.state);
        w.copy(checkpoint.followUps);
      }
      w.end(at);
      this.progress.delete(id);
    }
    return true;
  }

  /** False: the frame is full. */
  private writeLogs(w: Writer, limit: number, fits: (size: number) => boolean): boolean {
    const lineBytesMax = limit - 2 * partBytes;
    const lineFits = (text: string): boolean => fits(Math.min(Buffer.byteLength(text), lineBytesMax));
    for (const [id, log] of this.logs) {
      if (!lineFits(log.lines[0]!.text)) return false;
      w.tag(logsTag);
      const at = w.begin();
      w.copy(log.lease);
      let count = 0;
      for (const { time, text } of log.lines) {
        if (count > 0 && !lineFits(text)) break;
        w.tag(26);
        const line = w.begin();
        w.tag(10);
        w.time(new Date(time), 'time');
        w.tag(26);
        w.string(cut(text, lineBytesMax), 'text');
        w.end(line);
        count++;
      }
      w.end(at);
      log.lines.splice(0, count);
      if (log.lines.length > 0) return false;
      this.logs.delete(id);
    }
    return true;
  }
}

function writeOutcome(w: Writer, outcome: Outcome): void {
  w.tag(outcomesTag);
  const at = w.begin();
  w.copy(outcome.lease);
  w.copy(outcome.bytes, outcome.from, outcome.to);
  if (outcome.duration > 0) {
    w.tag(66);
    w.span(outcome.duration, 'runDuration');
  }
  w.end(at);
}
