// Which of its open steps a handler still uses, at one moment.
import type { Operation } from './operation';
import { destinationOf, upstreamOf, type PromiseNode } from './promises/graph';

export class Usage {
  /** The I/O, timers and hand-made promises that the handler waits for. */
  readonly external: PromiseNode[];
  readonly awaited: Set<PromiseNode>;

  /** `root` is the handler's promise. The task of a batch has none. */
  constructor(root: PromiseNode | undefined) {
    this.awaited = root === undefined ? new Set() : upstreamOf(root);
    this.external = [...this.awaited].filter((node) => node.isExternal);
  }

  of({ node, released }: Operation): 'awaited' | 'open' | 'nowhere' | 'lost' {
    if (this.awaited.has(node)) return 'awaited';
    return released ? 'lost' : destinationOf(node);
  }

  /** Whether the handler may be unable to continue without one of these steps. */
  needsAny(operations: Iterable<Operation>): boolean {
    return [...operations].some((operation) => ['awaited', 'open'].includes(this.of(operation)));
  }

  /** The waits that may take a signal, in order of precedence. Of doubtful waits, older ones may have lost a race. */
  listed(waits: Operation[]): Operation[] {
    const doubtful = waits.filter((wait) => ['open', 'nowhere'].includes(this.of(wait)));
    doubtful.sort((a, b) => b.header.origin.afterSequence - a.header.origin.afterSequence);
    return [...waits.filter(({ node }) => this.awaited.has(node)), ...doubtful];
  }

  /**
   * Whether the handler waits for anything besides `waits`. A promise that is older than a wait's callback is taken to
   * be a wrapper around that wait, as in a concurrency limiter.
   */
  hasOtherWork(waits: Operation[]): boolean {
    const wrapped = waits.filter((wait) => this.of(wait) === 'open');
    const lastCallback = Math.max(0, ...wrapped.map(({ node }) => node.consumers.at(-1)!.createdAt));
    return this.external.some(({ waitingSince }) => waitingSince > lastCallback);
  }
}
