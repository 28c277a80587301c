// The output stream of one task in a TestQueue, which has no steps.
import type { OutputEntry, OutputWriteInit } from '../gen/messages';

export class RecordedOutput {
  readonly entries: OutputEntry[] = [];
  private lastValid = 0;
  private keepThrough = 0;

  apply({ json, checkpoint }: OutputWriteInit): void {
    if (checkpoint !== undefined) this.keepThrough = this.lastValid;
    if (json !== undefined) this.lastValid = this.append({ json });
  }

  restart(attempt: number): void {
    if (this.entries.length === 0 || this.entries.at(-1)!.restart?.attempt === attempt) return;
    this.lastValid = this.keepThrough;
    this.append({ restart: { attempt, keepThrough: this.keepThrough, steps: [] } });
  }

  private append(entry: Pick<OutputEntry, 'json' | 'restart'>): number {
    return this.entries.push({ position: this.entries.length + 1, step: '', ...entry });
  }
}
