/**
 * How many tasks to hold beyond those that run: for short tasks as many as this worker finishes in 10 ms. So slots do
 * not wait for the broker, and a task that waits here would hardly start sooner elsewhere.
 */
export class Prefetch {
  value: number;
  private since = -Infinity;
  private finished = 0;

  constructor(
    readonly least: number,
    private readonly most: number,
  ) {
    this.value = least;
  }

  onFinish(now: number): void {
    const ahead = 10;
    this.finished++;
    const passed = now - this.since;
    if (passed < ahead) return;
    this.value = Math.min(Math.max(Math.floor((this.finished * ahead) / passed), this.least), this.most);
    this.since = now;
    this.finished = 0;
  }

  /** The guess was wrong: tasks wait here for long. */
  reset(): void {
    this.value = this.least;
  }
}
