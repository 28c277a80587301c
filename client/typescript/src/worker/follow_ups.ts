// The follow-up tasks of one run, encoded for its completion. A checkpoint stores the first `count` of them.
import { PenstockError } from '../errors';
import { decodeTaskOutcomeCompleted, encodeTaskSpec, type TaskSpec, type TaskSpecInit } from '../gen/messages';
import { Reader, Writer } from '../wire';

/** What a completion or a step may enqueue. */
const countMax = 1000;
const mebibytesMax = { handler: 2, step: 1 };
/** TaskOutcome.Completed.enqueue and ProgressReport.follow_ups */
const completionTag = 26;
const reportTag = 50;

export class FollowUps {
  private readonly writer = new Writer();
  /** Where each task starts, and where the last one ends. */
  private readonly offsets = [0];
  private readonly decoded: TaskSpec[] = [];
  private reported = 0;
  /** Until the run reads its checkpoint, it may repeat these restored tasks. The next one is the last. */
  private repeatable: TaskSpec[] = [];

  constructor(
    private readonly owner: 'handler' | 'step',
    restored: readonly TaskSpec[] = [],
  ) {
    for (const spec of restored) this.add(spec);
    this.repeatable = [...restored].reverse();
  }

  endRepeats(): void {
    this.repeatable.length = 0;
  }

  get count(): number {
    return this.offsets.length - 1;
  }

  /** As fields of TaskOutcome.Completed. */
  get encoded(): Buffer {
    return this.writer.written();
  }

  /** Whether the task is the next restored one, which the run then need not add. */
  isRepeat(task: () => TaskSpecInit): boolean {
    const stored = this.repeatable.pop();
    if (stored === undefined) return false;
    const spec = task();
    const identity = ({ queue, type, key, group, uniqueKey, files = [] }: TaskSpecInit): string =>
      JSON.stringify([queue, type ?? '', key ?? '', group ?? '', uniqueKey?.key ?? '']) +
      JSON.stringify(files.map(({ name, sha256 }) => [name, sha256]).sort());
    if (identity(spec) === identity(stored) && stored.payload.equals(Buffer.from(spec.payload ?? ''))) return true;
    this.endRepeats();
    return false;
  }

  add(spec: TaskSpecInit): void {
    const w = this.writer;
    const start = w.pos;
    try {
      w.tag(completionTag);
      const at = w.begin();
      encodeTaskSpec(w, spec);
      w.end(at);
      if (this.count === countMax || w.pos > mebibytesMax[this.owner] << 20) {
        const problem = `a ${this.owner} can enqueue at most ${countMax} tasks of ${mebibytesMax[this.owner]} MiB in total; for more, use task.step.map, or enqueueAll of a client`;
        throw new PenstockError('RESOURCE_EXHAUSTED', problem, { limit: 'followUps' });
      }
    } catch (error) {
      w.pos = start;
      throw error;
    }
    this.offsets.push(w.pos);
  }

  sizeOfFirst(count: number): number {
    return this.offsets[Math.min(count, this.count)]!;
  }

  first(count: number): TaskSpec[] {
    const reader = new Reader(this.writer.buffer, this.offsets[this.decoded.length]);
    this.decoded.push(...decodeTaskOutcomeCompleted(reader, this.writer.pos).enqueue);
    return this.decoded.slice(0, count);
  }

  /** Those of the first `count` that no earlier call has returned, as fields of a ProgressReport. */
  takeUnreported(count: number): Uint8Array | undefined {
    if (count <= this.reported) return undefined;
    const start = this.offsets[this.reported]!;
    const bytes = new Uint8Array(this.writer.buffer.subarray(start, this.offsets[count]));
    for (; this.reported < count; this.reported++) bytes[this.offsets[this.reported]! - start] = reportTag;
    return bytes;
  }
}
