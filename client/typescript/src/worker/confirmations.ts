/** Things that wait until the broker has acknowledged the frame that reports them. */
export class Confirmations<Item> {
  /** The frame of each item; Infinity until it is sent on the current stream. */
  private readonly frames = new Map<Item, number>();

  get size(): number {
    return this.frames.size;
  }

  has(item: Item): boolean {
    return this.frames.has(item);
  }

  add(item: Item): void {
    this.frames.set(item, Infinity);
  }

  delete(item: Item): boolean {
    return this.frames.delete(item);
  }

  sent(item: Item, frame: number): void {
    if (this.frames.has(item)) this.frames.set(item, frame);
  }

  /** Removes and returns the items of all frames up to this one. */
  takeUpTo(frame: number): Item[] {
    const items = [...this.frames].filter(([, sentIn]) => sentIn <= frame).map(([item]) => item);
    for (const item of items) this.frames.delete(item);
    return items;
  }

  onNewStream(): void {
    for (const item of this.frames.keys()) this.add(item);
  }
}
