// Counts completions by the broker's response to them. The session's thread writes, and the main thread reads.
import { bounds, bucketOf, type Attempts } from './attempts';

const fates = ['completed', 'failed', 'lost'] as const;
/** A type has its total seconds, and then a count per fate and bucket. One write thus updates counter and histogram. */
const rowSize = 1 + fates.length * bounds.length;

export type Fate = (typeof fates)[number];

export type CompletionsMemory = Map<string, Float64Array>;

export class Completions {
  constructor(readonly memory: CompletionsMemory) {}

  static create(types: string[]): Completions {
    const bytes = rowSize * Float64Array.BYTES_PER_ELEMENT;
    return new Completions(new Map(types.map((type) => [type, new Float64Array(new SharedArrayBuffer(bytes))])));
  }

  add(type: string, fate: Fate, milliseconds: number): void {
    const row = this.memory.get(type)!;
    row[0]! += milliseconds / 1000;
    row[1 + fates.indexOf(fate) * bounds.length + bucketOf(milliseconds)]!++;
  }

  /** Returns the sum of a type's completions and its other attempts. */
  plus(type: string, others: Attempts): Attempts {
    const [seconds, ...counts] = this.memory.get(type)!;
    const sum = { outcomes: { ...others.outcomes }, buckets: [...others.buckets], seconds: others.seconds + seconds! };
    counts.forEach((count, at) => {
      sum.outcomes[fates[Math.floor(at / bounds.length)]!] += count;
      sum.buckets[at % bounds.length]! += count;
    });
    return sum;
  }
}
