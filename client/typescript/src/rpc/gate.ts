/**
 * Lets so many calls ask the broker at a time; the others wait for their turn here. A broker refuses reads beyond its
 * limit (limits.reads, 1,000) and has them come again a second later, which takes far longer.
 */
export class Gate {
  private inside = 0;
  private readonly queue = new Set<() => void>();

  constructor(private readonly most: number) {}

  /** Whether a call may go in now. It is in then. */
  tryEnter(): boolean {
    if (this.inside >= this.most) return false;
    this.inside++;
    return true;
  }

  /** `enter` is called when the caller is in. Returns what takes it out of the queue. */
  wait(enter: () => void): () => void {
    this.queue.add(enter);
    return () => this.queue.delete(enter);
  }

  leave(): void {
    this.inside--;
    for (const enter of this.queue) {
      this.queue.delete(enter);
      this.inside++;
      enter();
      return;
    }
  }
}
