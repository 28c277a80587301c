// Holds back an outcome until the handler has called the steps that it originally called before that outcome.
import type { Step } from '../gen/messages';

const grace = 2000;

export class ReplayGate {
  /** The last entry is expected first. */
  private expected: Step[] = [];
  private readonly called = new Set<string>();
  private uncalled = new Set<string>();

  /** Whether the handler has called all steps of earlier runs. */
  get isComplete(): boolean {
    return this.uncalled.size === 0;
  }

  expect(steps: Step[]): void {
    this.uncalled = new Set(steps.map(({ name }) => name).filter((name) => !this.called.has(name)));
    this.expected = steps
      .filter(({ origin }) => origin !== undefined)
      .sort((a, b) => b.origin!.afterSequence - a.origin!.afterSequence || a.origin!.delay! - b.origin!.delay!);
  }

  onCall(name: string): void {
    this.called.add(name);
    this.uncalled.delete(name);
  }

  /** How long after the previous outcome `sequence` may be held back. 0 if no call is missing. */
  patience(sequence: number): number {
    while (this.expected.length > 0 && this.called.has(this.expected.at(-1)!.name)) this.expected.pop();
    const origin = this.expected.at(-1)?.origin;
    return origin !== undefined && origin.afterSequence < sequence ? (origin.delay ?? 0) + grace : 0;
  }

  /** Stops waiting for the calls that preceded `sequence`. */
  skip(sequence: number): void {
    while (this.patience(sequence) > 0) this.expected.pop();
  }

  wasCalled(name: string): boolean {
    return this.called.has(name);
  }
}
