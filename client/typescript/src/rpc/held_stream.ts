import type { PenstockError } from '../errors';
import type { Stream, StreamEvents } from './stream';

/** A call that has not started yet. It is `full` until then, and records what is done with it. */
export class HeldStream implements Stream {
  cancelled = false;
  private stream: Stream | undefined;
  private ended = false;
  private readonly actions: ((stream: Stream) => void)[] = [];
  private readonly drains: (() => void)[] = [];
  private readonly unsent: (() => void)[] = [];

  constructor(
    private readonly events: StreamEvents,
    private readonly open: () => Stream,
    private readonly forget: () => void,
  ) {}

  start(): void {
    if (this.ended) return;
    const stream = (this.stream = this.open());
    for (const action of this.actions.splice(0)) action(stream);
    for (const drain of this.drains.splice(0)) drain();
  }

  end(error: PenstockError | undefined): void {
    if (this.ended) return;
    this.ended = true;
    this.forget();
    for (const sent of this.unsent.splice(0)) sent();
    this.events.end(error);
  }

  get full(): boolean {
    return this.stream?.full ?? true;
  }

  onDrain(drain: () => void): void {
    if (this.stream === undefined) this.drains.push(drain);
    this.apply((stream) => stream.onDrain(drain));
  }

  send(message: Buffer, sent?: () => void): void {
    if (this.ended) return sent?.();
    if (this.stream === undefined && sent !== undefined) this.unsent.push(sent);
    this.apply((stream) => stream.send(message, sent));
  }

  pause(): void {
    this.apply((stream) => stream.pause());
  }

  resume(): void {
    this.apply((stream) => stream.resume());
  }

  halfClose(): void {
    this.apply((stream) => stream.halfClose());
  }

  cancel(why?: PenstockError): void {
    this.cancelled = true;
    if (this.stream === undefined) this.end(why);
    else this.stream.cancel(why);
  }

  private apply(action: (stream: Stream) => void): void {
    if (this.stream === undefined) this.actions.push(action);
    else action(this.stream);
  }
}
