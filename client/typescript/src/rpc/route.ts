// Which broker is called next, in the search for the leader of a cluster: pure logic, with time as an argument.
import { readEndpoint, type Endpoint } from './endpoint';

/** A failure that comes later than this after the last one begins a new streak. */
const streakGap = 3000;

/** The time in which calls go to one address. It ends with the first of them that fails. */
export interface Turn {
  readonly number: number;
  readonly endpoint: Endpoint;
}

export class Route {
  /** There are several addresses, or a broker has said that it does not lead. */
  inCluster: boolean;
  turn: Turn;
  private position = 0;
  /** For each listed address, the number of the last turn in which it has failed. */
  private readonly failed: Map<string, number>;
  private streakTurn = 0;
  private streakBegan = -Infinity;
  private lastFailure = -Infinity;

  constructor(private readonly endpoints: readonly Endpoint[]) {
    this.inCluster = endpoints.length > 1;
    this.turn = { number: 0, endpoint: endpoints[0]! };
    this.failed = new Map(endpoints.map(({ text }) => [text, -1]));
  }

  isListed(address: string): boolean {
    return this.failed.has(address);
  }

  /** A call of this turn found no leader. `leader` is what a NOT_LEADER named, perhaps empty; undefined: there was none. */
  fail(turn: Turn, leader: string | undefined, now: number): void {
    if (leader !== undefined) this.inCluster = true;
    // Another call may have noticed it first.
    if (turn !== this.turn) return;
    if (now - this.lastFailure > streakGap) {
      this.streakTurn = turn.number;
      this.streakBegan = now;
    }
    this.lastFailure = now;
    const { text } = turn.endpoint;
    if (this.isListed(text)) this.failed.set(text, turn.number);
    this.turn = { number: turn.number + 1, endpoint: this.after(text, leader ?? '') };
  }

  /** Every address has failed in this streak and from that turn on, and no other was named. */
  triedAll(since: Turn): boolean {
    if (!this.inCluster) return true;
    return this.allFailed(Math.max(since.number, this.streakTurn)) && this.isListed(this.turn.endpoint.text);
  }

  /** Before the next attempt. In a cluster it is short while the streak is young, for a new leader is near then. */
  pause(usual: number, now: number): number {
    return this.inCluster ? Math.min(usual, Math.max(10, Math.min((now - this.streakBegan) / 16, 1000))) : usual;
  }

  private after(failed: string, leader: string): Endpoint {
    // An address that is not listed comes last, for it may be out of reach or not fit the certificate.
    const mayJump = leader !== failed && (this.isListed(leader) || this.allFailed(this.streakTurn));
    // A jump to a leader leaves the position alone. Otherwise a broker that keeps naming a dead one would hide the rest.
    const named = mayJump ? readEndpoint(leader) : undefined;
    if (named !== undefined) return named;
    const { endpoints } = this;
    this.position = (this.position + 1) % endpoints.length;
    if (endpoints[this.position]!.text === failed) this.position = (this.position + 1) % endpoints.length;
    return endpoints[this.position]!;
  }

  private allFailed(since: number): boolean {
    return Math.min(...this.failed.values()) >= since;
  }
}
