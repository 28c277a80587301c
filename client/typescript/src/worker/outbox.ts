// What a worker has to tell the broker of its tasks: outcomes, which are repeated until they are acknowledged, and what
// handlers said before, which goes first.
import type { Writer } from '../wire';

// Fields of WorkRequest and its parts.
const outcomesTag = 42;
const progressTag = 50;
const logsTag = 58;
const frameNumberTag = 72;

/** What one more part of a frame takes besides its texts. */
const partBytes = 64;

/** The fields task_id and fencing_token as they came: all that is told of a task begins with the same two. */
export type Lease = Uint8Array;

export interface Outcome {
  id: string;
  lease: Lease;
  /** The field of TaskOutcome that says how it ended, encoded. */
  bytes: Uint8Array;
  from: number;
  to: number;
  /** Milliseconds; 0: its handler never began. */
  duration: number;
  /** What the next attempt has to receive: told again should the connection break before the outcome is acknowledged. */
  checkpoint: Uint8Array | undefined;
}

interface Progress {
  lease: Lease;
  percent: number;
  text: string;
  checkpoint: Uint8Array | undefined;
}

interface Log {
  lease: Lease;
  lines: { time: number; text: string }[];
}

export class Outbox {
  private pending: Outcome[] = [];
  private unacknowledged: { number: number; outcomes: Outcome[] }[] = [];
  private readonly progress = new Map<string, Progress>();
  private readonly logs = new Map<string, Log>();
  private nextFrame = 1;

  get empty(): boolean {
    return this.pending.length === 0 && this.progress.size === 0 && this.logs.size === 0;
  }

  /** Every outcome has reached the broker's disk. */
  get settled(): boolean {
    return this.pending.length === 0 && this.unacknowledged.length === 0;
  }

  /** All outcomes that are not acknowledged, oldest first. */
  outcomes(): Outcome[] {
    return [...this.unacknowledged.flatMap(({ outcomes }) => outcomes), ...this.pending];
  }

  addOutcome(outcome: Outcome, done: boolean): void {
    // Of what was told of its progress only a checkpoint still counts, if there may be another attempt.
    const told = this.progress.get(outcome.id);
    if (told !== undefined && (done || told.checkpoint === undefined)) this.progress.delete(outcome.id);
    this.pending.push(outcome);
  }

  /** Of several reports the last counts, and the last checkpoint. */
  setProgress(id: string, lease: Lease, percent: number, text: string, checkpoint: Uint8Array | undefined): void {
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
    while (this.unacknowledged.length > 0 && this.unacknowledged[0]!.number <= frame) this.unacknowledged.shift();
  }

  /** On a new stream all is told again, before anything newer. */
  repeat(): void {
    this.pending = this.outcomes();
    this.unacknowledged = [];
  }

  /** What was saved may not have arrived; it goes before the outcomes. */
  repeatCheckpoints(): void {
    for (const { id, lease, checkpoint } of this.pending) {
      if (checkpoint !== undefined) this.progress.set(id, { lease, percent: 0, text: '', checkpoint });
    }
  }

  /** The broker does not want to hear of a task any more. */
  forget(id: string, outcomesToo: boolean): void {
    this.progress.delete(id);
    this.logs.delete(id);
    if (outcomesToo) this.pending = this.pending.filter((outcome) => outcome.id !== id);
  }

  /** Another session counts anew. */
  clear(): void {
    this.pending = [];
    this.unacknowledged = [];
    this.progress.clear();
    this.logs.clear();
    this.nextFrame = 1;
  }

  /** Writes about `bytes` of what there is to tell; or one outcome, however large, with a quarter of them. */
  write(w: Writer, bytes: number): void {
    const begin = w.pos;
    const first = this.pending[0];
    const room = first !== undefined && first.to - first.from + partBytes > bytes ? bytes / 4 : bytes;
    this.writeReports(w, begin + room);
    // Words about a task go before its outcome: after it they would not count. So outcomes wait while words do not fit.
    if (first === undefined || w.pos - begin >= room) return;
    let count = 0;
    for (const outcome of this.pending) {
      if (count > 0 && w.pos - begin + outcome.to - outcome.from > bytes) break;
      writeOutcome(w, outcome);
      count++;
    }
    const outcomes = count === this.pending.length ? this.pending : this.pending.slice(0, count);
    this.pending = count === this.pending.length ? [] : this.pending.slice(count);
    const number = this.nextFrame++;
    this.unacknowledged.push({ number, outcomes });
    w.tag(frameNumberTag);
    w.long(number, 'frameNumber');
  }

  private writeReports(w: Writer, end: number): void {
    for (const [id, report] of this.progress) {
      if (w.pos >= end) return;
      w.tag(progressTag);
      const at = w.begin();
      w.copy(report.lease);
      w.tag(25);
      w.double(report.percent, 'percent');
      w.tag(34);
      w.string(report.text, 'text');
      if (report.checkpoint !== undefined) {
        w.tag(42);
        w.raw(report.checkpoint);
      }
      w.end(at);
      this.progress.delete(id);
    }
    for (const [id, log] of this.logs) {
      if (w.pos >= end) return;
      w.tag(logsTag);
      const at = w.begin();
      w.copy(log.lease);
      let count = 0;
      for (const { time, text } of log.lines) {
        if (w.pos >= end) break;
        w.tag(26);
        const line = w.begin();
        w.tag(10);
        w.time(new Date(time), 'time');
        w.tag(26);
        w.string(text, 'text');
        w.end(line);
        count++;
      }
      w.end(at);
      if (count === log.lines.length) this.logs.delete(id);
      else log.lines.splice(0, count);
    }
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
