// Decides whether a connection still deserves new calls. A frozen process, such as a serverless function, sends no pings,
// so a NAT may have dropped its connection without telling either side.
import { wallTime } from '../timers';

/** Just over the period of the pings. */
const staleAfter = 11_000;
/** A timeout after a shorter silence says nothing about the connection. */
const suspiciousSilence = 500;

export class Liveness {
  private heardAt = wallTime();
  private suspect = false;

  /** Once true, it stays true: bytes that are read after a freeze may have arrived long before. */
  get stale(): boolean {
    return (this.suspect ||= Math.abs(wallTime() - this.heardAt) > staleAfter);
  }

  heard(): void {
    if (!this.stale) this.heardAt = wallTime();
  }

  /** A call has timed out after `duration` milliseconds. */
  timedOut(duration: number): void {
    // Bytes are noticed only at the link's next tick, so those from before the call can seem to be from its first half.
    this.suspect ||= wallTime() - this.heardAt >= Math.max(duration / 2, suspiciousSilence);
  }
}
