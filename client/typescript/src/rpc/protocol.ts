// Refuses a broker that is older than this library. Such a broker would ignore the fields that it does not know.
import { PenstockError } from '../errors';
import { adminServiceGetProtocol } from '../gen/messages';
import { Reader } from '../wire';
import { HeldStream } from './held_stream';
import type { Link } from './link';
import { endedEarly } from './status';
import { messageWriter, sealMessage, type Stream, type StreamEvents } from './stream';

const required = 2;

/** The call was not sent. */
export class OutdatedBroker extends PenstockError {
  constructor(protocol: number) {
    super(
      'FAILED_PRECONDITION',
      `the broker has protocol ${protocol}, but this library needs protocol ${required}; upgrade the broker first`,
    );
  }
}

/** One call of GetProtocol, and the calls that wait for it. If it fails, they all end with its error. */
export class ProtocolCheck {
  private readonly waiting = new Set<HeldStream>();
  private readonly stream: Stream;
  /** Identifies the connection. */
  private readonly liveness: Link['liveness'];

  constructor(
    private readonly link: Link,
    passed: () => void,
  ) {
    this.liveness = link.liveness;
    let response: Buffer | undefined;
    this.stream = link.open(adminServiceGetProtocol.path, {
      message: (bytes) => (response = bytes),
      end: (error) => {
        const failure = error === undefined ? checkResponse(response) : translate(error);
        if (failure === undefined) passed();
        const waiting = [...this.waiting];
        this.waiting.clear();
        for (const held of waiting) {
          if (failure === undefined && link.connected) held.start();
          else held.end(failure ?? new PenstockError('UNAVAILABLE', 'the connection to the broker was lost'));
        }
      },
    });
    this.stream.send(sealMessage(messageWriter()));
    this.stream.halfClose();
  }

  isPendingOn(link: Link): boolean {
    return this.waiting.size > 0 && link === this.link && link.liveness === this.liveness;
  }

  /** Calls `open` once the check has passed. */
  hold(events: StreamEvents, open: () => Stream): Stream {
    const held: HeldStream = new HeldStream(events, open, () => {
      if (this.waiting.delete(held) && this.waiting.size === 0) this.stream.cancel();
    });
    this.waiting.add(held);
    return held;
  }
}

function checkResponse(response: Buffer | undefined): PenstockError | undefined {
  if (response === undefined) return endedEarly();
  const { protocol } = adminServiceGetProtocol.decode(new Reader(response), response.length);
  return protocol < required ? new OutdatedBroker(protocol) : undefined;
}

/** A proxy's HTTP 404 is also UNIMPLEMENTED. */
function translate(error: PenstockError): PenstockError {
  return error.code === 'UNIMPLEMENTED' && !error.message.includes('HTTP 404') ? new OutdatedBroker(1) : error;
}
