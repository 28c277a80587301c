// The way to a broker, or to the leader of a cluster: a link for each broker that was called, and the route that says
// whose turn it is.
import { PenstockError } from '../errors';
import type { Endpoint } from './endpoint';
import { HeldStream } from './held_stream';
import { Link, type LinkOptions } from './link';
import type { Liveness } from './liveness';
import { elapsed } from './pause';
import { ProtocolCheck } from './protocol';
import { Route, type Turn } from './route';
import { endedEarly, NotLeader } from './status';
import type { Stream, StreamEvents } from './stream';
import { TokenReplaced, type TokenFunction } from './token_function';

/** So many links are kept to leaders that are not in the list. */
const detoursMax = 4;
/** Failures that name no leader replace a connection at most this often. */
const renewInterval = 250;

/** The channels of one client share their options, and therefore the check of the broker's protocol. */
const protocolChecked = new WeakSet<ChannelOptions>();

export interface ChannelOptions extends Omit<LinkOptions, 'endpoint' | 'inCluster'> {
  endpoints: readonly Endpoint[];
  /** For a test broker's control port, which serves only DevService. */
  skipsProtocolCheck?: boolean;
}

/** The process lives on while a call is under way (`hold`), and not for the sake of an idle connection. */
export class Channel {
  readonly route: Route;
  /** Why the last attempt to connect, or to find a leader, failed; undefined once there is an answer. */
  failure: PenstockError | undefined;
  /** The oldest first. */
  private readonly links = new Set<Link>();
  private link: Link;
  private check: ProtocolCheck | undefined;
  private holds = 0;
  private renewedAt = -Infinity;
  private closed = false;

  constructor(readonly options: ChannelOptions) {
    this.route = new Route(options.endpoints);
    this.link = this.linkOfTurn();
  }

  get connected(): boolean {
    return this.link.connected;
  }

  /** Of the connection that `open` uses. */
  get liveness(): Liveness {
    return this.link.liveness;
  }

  /** How long to wait before the next attempt, for a caller whose own backoff says `usual`. */
  pause(usual: number): number {
    return Math.max(this.route.pause(usual, elapsed()), this.route.inCluster ? 0 : this.link.pauseLeft());
  }

  /** The same for a caller without a backoff of its own. */
  pauseLeft(): number {
    return this.pause(this.route.inCluster ? Infinity : 0);
  }

  /** Lets the next `ready` connect, however recently an attempt has failed. */
  endPause(): void {
    this.link.endPause();
  }

  hold(): void {
    if (this.holds++ === 0) for (const link of this.links) link.hold(true);
  }

  release(): void {
    if (--this.holds === 0) for (const link of this.links) link.hold(false);
  }

  /** Resolves once there is a connection. Rejects if an attempt fails, or at once while a pause after one lasts. */
  async ready(): Promise<void> {
    while (!this.connected) {
      const { turn } = this.route;
      try {
        await this.link.ready();
      } catch (error) {
        this.failure = error as PenstockError;
        this.moveOn(turn, this.failure);
        throw error;
      }
      if (!this.route.inCluster) this.failure = undefined;
    }
  }

  /** Begins a call. Only while there is a connection. The route moves on if it ends with UNAVAILABLE. */
  open(path: string, events: StreamEvents, timeout?: number): Stream {
    const token = this.options.token?.function;
    return token ? this.openWithFunction(token, path, events, timeout) : this.openNow(path, events, timeout);
  }

  private openWithFunction(
    token: TokenFunction,
    path: string,
    events: StreamEvents,
    timeout: number | undefined,
  ): Stream {
    const open = (): Stream => {
      const { token: used, isReused } = token;
      const end = (error: PenstockError | undefined): void => {
        if (error?.code !== 'UNAUTHENTICATED') return events.end(error);
        token.discard(used);
        events.end(isReused ? new TokenReplaced(error) : error);
      };
      return this.openNow(path, { ...events, end }, timeout);
    };
    const renewal = token.renew();
    if (renewal === undefined) return open();
    const held = new HeldStream(events, open, () => undefined);
    renewal.then(
      () =>
        this.connected
          ? held.start()
          : held.end(new PenstockError('UNAVAILABLE', 'the connection to the broker was lost')),
      (error: unknown) => held.end(error as PenstockError),
    );
    return held;
  }

  private openNow(path: string, events: StreamEvents, timeout: number | undefined): Stream {
    const { turn } = this.route;
    let responded = false;
    const message = (bytes: Buffer): void => {
      responded = true;
      this.failure = undefined;
      events.message(bytes);
    };
    let hint: string | undefined;
    const end = (error: PenstockError | undefined): void => {
      const failure = error ?? (responded || stream.cancelled ? undefined : endedEarly());
      if (failure?.code === 'UNAVAILABLE') {
        if (turn === this.route.turn) this.renew(failure);
        this.moveOn(turn, failure);
      } else if (hint !== undefined && !this.closed) {
        this.route.followHint(turn, hint, elapsed());
        this.link = this.linkOfTurn();
      }
      events.end(error);
    };
    const { link } = this;
    const routed = { message, end, leaderHint: (leader: string) => (hint = leader) };
    const open = (): Stream => link.open(path, routed, timeout, turn.forward);
    const checked = this.options.skipsProtocolCheck === true || protocolChecked.has(this.options);
    const stream = checked ? open() : this.protocolCheck().hold(routed, open);
    return stream;
  }

  close(): void {
    this.closed = true;
    for (const link of this.links) link.close();
  }

  private protocolCheck(): ProtocolCheck {
    if (this.check?.isPendingOn(this.link)) return this.check;
    return (this.check = new ProtocolCheck(this.link, () => protocolChecked.add(this.options)));
  }

  private renew(error: PenstockError): void {
    const namesLeader = error instanceof NotLeader && error.leader !== '';
    if (!namesLeader && elapsed() - this.renewedAt < renewInterval) return;
    this.renewedAt = elapsed();
    this.link.renew();
  }

  /** Sends later calls to the next address. */
  moveOn(turn: Turn, error: PenstockError): void {
    if (this.closed) return;
    this.route.fail(turn, error instanceof NotLeader ? error.leader : undefined, elapsed());
    if (this.route.inCluster) this.failure = error;
    this.link = this.linkOfTurn();
  }

  private linkOfTurn(): Link {
    const { inCluster, turn } = this.route;
    const { endpoint } = turn;
    // A link that was made before a cluster showed is too patient for one. It stays for the calls that it has.
    for (const link of this.links) {
      if (link.options.endpoint.text === endpoint.text && link.options.inCluster === inCluster) return link;
    }
    const link = new Link({ ...this.options, endpoint, inCluster });
    link.hold(this.holds > 0);
    this.links.add(link);
    const detours = [...this.links].filter(({ options }) => !this.route.isListed(options.endpoint.text));
    for (const oldest of detours.slice(0, -detoursMax)) {
      this.links.delete(oldest);
      oldest.close();
    }
    return link;
  }
}
