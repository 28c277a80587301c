// Which broker is called next, in the search for the leader of a cluster: pure logic, with time as an argument.
import { isDnsName } from './dns';
import { readEndpoint, type Endpoint } from './endpoint';

/** A failure that comes later than this after the last one begins a new streak. */
const streakGap = 3000;
/** After a named leader was unreachable, redirects and leader hints to it are ignored for this long. */
const redirectCooldown = 2000;
const hintCooldown = 30_000;
const resolveInterval = 1000;
const forwardToAny: Record<string, string> = { 'penstock-forward': '1' };

/** The time in which calls go to one address. It ends with the first of them that fails. */
export interface Turn {
  readonly number: number;
  readonly endpoint: Endpoint;
  /** A broker named this address as the leader's. */
  readonly redirected?: boolean;
  /** The metadata with which bidirectional streams ask a follower to forward them. */
  readonly forward?: Record<string, string> | undefined;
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
  /** The last named leader that did not respond. */
  private unreachable = { address: '', at: -Infinity };
  private behindBalancer = false;
  /** The number of the last failed turn with `forward`. */
  private forwardFailed = -1;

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
    if (turn.forward) this.forwardFailed = turn.number;
    // A broker that names the address just called advertises its load balancer.
    let forward = this.behindBalancer || leader === text ? forwardToAny : undefined;
    if (turn.redirected && leader === undefined) {
      this.unreachable = { address: text, at: now };
      // With several addresses, streams must still reach a new leader directly.
      this.behindBalancer = this.endpoints.length === 1;
      forward = this.behindBalancer ? forwardToAny : { ...forwardToAny, 'penstock-unreachable': text };
    }
    const number = turn.number + 1;
    // A jump to a leader leaves the position alone. Otherwise a broker that keeps naming a dead one would hide the rest.
    const named = leader && leader !== text && this.mayJump(leader, now) ? readEndpoint(leader) : undefined;
    this.turn = named ? { number, endpoint: named, redirected: true } : { number, endpoint: this.after(text), forward };
  }

  /** A follower forwarded a call of this turn to `leader`. Later calls go there directly if it is listed. */
  followHint(turn: Turn, leader: string, now: number): void {
    this.inCluster = true;
    if (turn !== this.turn || leader === turn.endpoint.text || this.wasUnreachable(leader, now - hintCooldown)) return;
    const endpoint = this.endpoints.find(({ text }) => text === leader);
    if (endpoint !== undefined) this.turn = { number: turn.number + 1, endpoint, redirected: true };
  }

  /** Every address has failed in this streak and from that turn on, and no redirect or forwarding is left to try. */
  triedAll(since: Turn): boolean {
    if (!this.inCluster) return true;
    const first = Math.max(since.number, this.streakTurn);
    if (this.turn.forward && this.forwardFailed < first) return false;
    return this.allFailed(first) && this.isListed(this.turn.endpoint.text);
  }

  /** Before the next attempt. In a cluster it is short while the streak is young, for a new leader is near then. */
  pause(usual: number, now: number): number {
    if (this.inCluster) return Math.min(usual, Math.max(10, Math.min((now - this.streakBegan) / 16, 1000)));
    return isDnsName(this.turn.endpoint.host) ? Math.min(usual, resolveInterval) : usual;
  }

  private mayJump(leader: string, now: number): boolean {
    if (this.behindBalancer && this.wasUnreachable(leader, now - redirectCooldown)) return false;
    // An address that is not listed comes last, for it may be out of reach or not fit the certificate.
    return this.isListed(leader) || this.allFailed(this.streakTurn);
  }

  private wasUnreachable(leader: string, since: number): boolean {
    return leader === this.unreachable.address && this.unreachable.at > since;
  }

  private after(failed: string): Endpoint {
    const { endpoints } = this;
    this.position = (this.position + 1) % endpoints.length;
    if (endpoints[this.position]!.text === failed) this.position = (this.position + 1) % endpoints.length;
    return endpoints[this.position]!;
  }

  private allFailed(since: number): boolean {
    return Math.min(...this.failed.values()) >= since;
  }
}
