// Holds back the log lines of a replay until it is known whether an earlier run has sent them.

/** Sends one line. */
export type LogLine = () => void;

const heldMax = 10_000;

export class ReplayLog {
  private held: LogLine[] = [];

  constructor(private replaying: boolean) {}

  add(line: LogLine): void {
    if (this.replaying && this.held.length < heldMax) this.held.push(line);
    else line();
  }

  /** Removes the lines that are held back. */
  take(): LogLine[] {
    return this.held.splice(0);
  }

  flush(lines = this.take()): void {
    for (const send of lines) send();
  }

  endReplay(): void {
    this.replaying = false;
    this.flush();
  }
}
