// Gives a race between a step and something else, such as a timer, the same winner in every run.
import { cut } from '../worker/text';
import type { Operation, Origin } from './operation';
import { upstreamOf, type PromiseNode } from './promises/graph';

export class Races {
  /** Inputs that wait until the outcomes that precede them have been delivered. */
  readonly held: (() => void)[] = [];
  /**
   * Races that a step has lost, by the name of a marker step. The origin of the handler's next step usually records the
   * loss. If an outcome or a suspension comes first, the marker is stored, and a replay waits for the same loss.
   */
  readonly unrecorded = new Map<string, Origin>();

  /** Passes an input to its combinator. Returns the name of a marker if that leaves one of the `open` steps behind. */
  decide(combinator: PromiseNode, pass: () => void, open: Set<Operation>): string | undefined {
    const { inputs } = combinator;
    pass();
    if (open.size === 0 || combinator.pending) return undefined;
    const losers = new Set(inputs.flatMap((input) => [...upstreamOf(input)]));
    const loser = [...open].find(({ node }) => losers.has(node));
    return loser && `${cut(loser.name, 240)} (lost race)`;
  }
}
