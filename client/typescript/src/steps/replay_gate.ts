// Knows which stored steps a replay has yet to call. Outcomes and new steps wait for them.
import type { Step } from '../gen/messages';

export class ReplayGate {
  /** The highest sequence of a required step. */
  lastSequence = 0;
  /** Required steps that are called, but whose items or new name are not confirmed yet. */
  readonly unchecked = new Map<string, Step>();
  /** Required steps. */
  readonly uncalled = new Map<string, Step>();
  private readonly called = new Set<string>();
  /** Also has pending steps and race markers, which only order outcomes. The last entry is expected first. */
  private expected: { step: Step; after: number; delay: number }[] = [];

  expect(steps: Iterable<Step>, known: number): void {
    for (const step of steps) {
      this.expected.push({ step, after: step.origin?.afterSequence ?? known, delay: step.origin?.delay ?? 0 });
      if (!step.required) continue;
      this.uncalled.set(step.name, step);
      this.lastSequence = Math.max(this.lastSequence, step.sequence);
    }
    this.expected.sort((a, b) => b.after - a.after || a.delay - b.delay);
  }

  /** Returns whether this is the first call. */
  onCall(name: string, needsCheck = false): boolean {
    const step = this.uncalled.get(name);
    if (needsCheck && step !== undefined) this.unchecked.set(name, step);
    this.uncalled.delete(name);
    return this.called.size < this.called.add(name).size;
  }

  /** An uncalled step that an earlier run called before it received `sequence`. */
  missingBefore(sequence: number): Step | undefined {
    while (this.expected.length > 0 && this.called.has(this.expected.at(-1)!.step.name)) this.expected.pop();
    const next = this.expected.at(-1);
    return next !== undefined && next.after < sequence ? next.step : undefined;
  }

  /** Stops waiting for the steps before `sequence` that are not required. */
  skipOptional(sequence: number): void {
    this.expected = this.expected.filter(({ step, after }) => step.required || after >= sequence);
  }

  /** Whether the outcome of an unchecked step precedes `sequence`. */
  checksBefore(sequence: number): boolean {
    return [...this.unchecked.values()].some((step) => step.sequence > 0 && step.sequence < sequence);
  }

  /** A required step that is uncalled or unchecked. */
  find(matches: (step: Step) => boolean): Step | undefined {
    for (const steps of [this.unchecked, this.uncalled])
      for (const step of steps.values()) if (matches(step)) return step;
    return undefined;
  }
}
