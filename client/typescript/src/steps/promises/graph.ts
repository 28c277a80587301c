// The graph of which promise settles which, and what it reveals about a handler.
import type { Tracker } from './tracker';

/** The callbacks that have settled an older promise, as `resolve` does in a race that is built with `new Promise`. */
export const spentCallbacks = new WeakSet<object>();
let clock = 0;

export class PromiseNode {
  /** The promises that this one waits for. */
  inputs: PromiseNode[] = [];
  readonly consumers: PromiseNode[] = [];
  kind: 'step' | 'async' | 'combinator' | undefined;
  /** For the result of `then`: its first argument, or null. */
  onFulfilled: { name: string } | null | undefined;
  /** For a combinator: it has an input that the tracker has not seen. */
  hasUntrackedInput = false;
  /** Whether it was awaited, chained or passed to a combinator, and whether that happened after it had settled. */
  subscribed = false;
  read = false;
  onSubscribe: (() => void) | undefined;
  /** It is derived from another promise, and its callback has not run yet. */
  awaitsCallback = false;
  /** Undefined unless the failure of a step can reach it. */
  rejected: boolean | undefined;
  /** 0 if it is older than its tracker. */
  createdAt = 0;
  private settledAt = 0;

  constructor(
    readonly promise: Promise<unknown>,
    readonly tracker: Tracker,
  ) {}

  get pending(): boolean {
    return this.settledAt === 0;
  }

  get pendingInputs(): PromiseNode[] {
    return this.inputs.filter(({ pending, tracker }) => pending && tracker === this.tracker);
  }

  /** Whether it waits for something other than a step, such as I/O, a timer or a call of its `resolve` function. */
  get isExternal(): boolean {
    return this.kind !== 'step' && this.pending && this.pendingInputs.length === 0;
  }

  /** Whether it waits for a promise that the tracker has not seen, and that may hide branches of the handler. */
  get isCutOff(): boolean {
    return this.hasUntrackedInput || (this.isExternal && (this.createdAt === 0 || this.awaitsCallback));
  }

  get waitingSince(): number {
    return this.inputs.reduce((latest, { settledAt }) => Math.max(latest, settledAt), this.createdAt);
  }

  feed(consumer: PromiseNode): void {
    this.consumers.push(consumer);
    consumer.inputs.push(this);
  }

  markCreated(derived: boolean): void {
    this.createdAt = ++clock;
    this.awaitsCallback = derived;
  }

  markSettled(): void {
    this.settledAt = ++clock;
    this.inputs = [];
  }
}

function reachable(start: PromiseNode, next: (node: PromiseNode) => PromiseNode[]): Set<PromiseNode> {
  const nodes = new Set([start]);
  for (const node of nodes) for (const each of next(node)) nodes.add(each);
  return nodes;
}

/** The node and all pending promises that it waits for. */
export function upstreamOf(node: PromiseNode): Set<PromiseNode> {
  return reachable(node, ({ pendingInputs }) => pendingInputs);
}

/**
 * Where the value of a pending promise would go: to a callback or a promise that is still `open`, only to races that it
 * has `lost`, or `nowhere` so far.
 */
export function destinationOf(start: PromiseNode): 'open' | 'lost' | 'nowhere' {
  const isDecided = (node: PromiseNode): boolean =>
    !node.pending || (node.awaitsCallback && spentCallbacks.has(node.onFulfilled!));
  let lost = false;
  for (const node of reachable(start, (each) => (isDecided(each) ? [] : each.consumers))) {
    if (isDecided(node)) lost = true;
    else if (node !== start && node.consumers.length === 0 && node.onFulfilled !== null) return 'open';
  }
  return lost ? 'lost' : 'nowhere';
}

/** Observes where a failure goes. It skips promises without consumers, whose rejections must stay unhandled. */
export function followRejection(step: PromiseNode): void {
  step.rejected = true;
  for (const node of reachable(step, ({ consumers }) => consumers.filter(({ pending }) => pending))) {
    if (node.rejected !== undefined || node.consumers.length === 0) continue;
    node.rejected = false;
    void Promise.prototype.then.call(node.promise, undefined, () => (node.rejected = true));
  }
}

/** Whether no code has caught this rejection: it has reached nobody, or only a combinator that is still waiting. */
export function isUnread(rejected: PromiseNode): boolean {
  return [...reachable(rejected, (node) => (node.rejected ? node.consumers : []))].every((node) =>
    node.rejected ? !node.read : node.kind === 'combinator' && node.pending,
  );
}
