// Detects that a DNS name has moved to another IP address.
import { lookup } from 'node:dns';
import { isIP, type LookupFunction } from 'node:net';

/** Whether the IP address behind the host can change. */
export function isDnsName(host: string): boolean {
  return host !== 'localhost' && isIP(host) === 0;
}

/** Remembers what a name resolved to for one connection. */
export class Resolution {
  private addresses: string[] = [];
  private checking = false;

  constructor(private readonly host: string) {}

  /** The socket's `lookup` option. */
  readonly lookup: LookupFunction = (host, options, done) => {
    lookup(host, options, (error, found, family) => {
      if (!error) this.addresses = typeof found === 'string' ? [found] : found.map(({ address }) => address);
      done(error, found, family);
    });
  };

  /** Calls `moved` if the name has none of these addresses any more. A failed lookup proves no move. */
  check(moved: () => void, addresses = this.addresses): void {
    if (this.checking || addresses.length === 0) return;
    this.checking = true;
    lookup(this.host, { all: true }, (error, found) => {
      this.checking = false;
      if (!error && !found.some(({ address }) => addresses.includes(address))) moved();
    });
  }
}
