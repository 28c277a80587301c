// Which partition of a cluster has which queue: the first that has a pattern for it, and otherwise partition 0.
import { invalidField } from './errors';

export type OfQueues = readonly { readonly queue?: string | undefined }[];

export class Placement {
  /** For each partition from 1 on, its patterns, cut at their stars. */
  private readonly patterns: string[][][];

  /** `text` is a broker's: 'mail.* sms,reports'. Empty: there is one partition. */
  constructor(readonly text = '') {
    const entries = text === '' ? [] : text.split(',');
    this.patterns = entries.map((entry) => entry.split(' ').map((pattern) => pattern.split('*')));
  }

  /** What is no name is in partition 0, and is refused there. */
  of(queue: string | undefined): number {
    if (typeof queue !== 'string') return 0;
    return this.patterns.findIndex((patterns) => patterns.some((pieces) => fits(pieces, queue))) + 1;
  }

  /** The partition of a call's tasks. Throws if they are of two. */
  ofCall(tasks: OfQueues): number {
    if (this.patterns.length === 0) return 0;
    const partition = this.of(tasks[0]?.queue);
    for (let i = 1; i < tasks.length; i++) {
      const { queue } = tasks[i]!;
      if (this.of(queue) === partition) continue;
      throw invalidField(
        `tasks[${i}].queue`,
        `${queue} is in partition ${this.of(queue)}, but the rest of the request is for partition ${partition}. ` +
          'Use a separate call, worker or throttle for each partition, or keep these queues in one partition (cluster.partitions)',
      );
    }
    return partition;
  }
}

function fits(pieces: readonly string[], name: string): boolean {
  const [first, last] = [pieces[0]!, pieces.at(-1)!];
  if (pieces.length === 1) return name === first;
  if (!name.startsWith(first)) return false;
  let at = first.length;
  for (let i = 1; i < pieces.length - 1; i++) {
    at = name.indexOf(pieces[i]!, at);
    if (at < 0) return false;
    at += pieces[i]!.length;
  }
  return name.length - last.length >= at && name.endsWith(last);
}
