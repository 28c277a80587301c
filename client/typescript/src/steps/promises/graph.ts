// The graph of which promise settles which, and what it reveals about a handler.
import { inspect } from 'node:util';
import { orElse } from '../../worker/error_report';
import type { Tracker } from './tracker';

const briefly = { depth: 0, colors: false, customInspect: false, maxStringLength: 0 };
/** The `resolve` and `reject` functions of promises that are known to be resolved. */
const spentResolvers = new WeakSet<object>();
let clock = 0;

export class PromiseNode {
  /** The promises that this one waits for. */
  inputs: PromiseNode[] = [];
  readonly consumers: PromiseNode[] = [];
  kind: 'step' | 'async' | 'combinator' | undefined;
  /** For the result of `then`: its arguments. */
  callbacks: [onFulfilled: unknown, onRejected: unknown] | undefined;
  /** For a combinator: it may have an input that is older than the tracker. */
  hasUntrackedInput = false;
  /** Whether it was awaited, chained or passed to a combinator, and whether that happened after it had settled. */
  subscribed = false;
  read = false;
  onSubscribe: (() => void) | undefined;
  /** It is derived from another promise, and its callback has not run yet. */
  awaitsCallback = false;
  /** 0 if it is older than its tracker. */
  createdAt = 0;
  private settledAt = 0;
  private wasRejected: boolean | undefined;

  constructor(
    private readonly promise: Promise<unknown>,
    readonly tracker: Tracker,
  ) {}

  get pending(): boolean {
    return this.settledAt === 0;
  }

  /** Node.js has no other way to see a rejection without handling it. */
  get rejected(): boolean {
    if (this.pending) return false;
    return (this.wasRejected ??= orElse(() => /^[^{]*\{\s*<rejected>/.test(inspect(this.promise, briefly)), false));
  }

  get pendingInputs(): PromiseNode[] {
    return this.inputs.filter(({ pending, tracker }) => pending && tracker === this.tracker);
  }

  /** Whether it waits for something other than a step, such as I/O, a timer or a call of its `resolve` function. */
  get isExternal(): boolean {
    return this.kind !== 'step' && this.pending && this.pendingInputs.length === 0;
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
    if (isResolver(this.callbacks?.[0])) spentResolvers.add(this.callbacks[0]);
  }
}

/** Whether the engine created this function to settle a promise. */
export function isResolver(callback: unknown): callback is (value: unknown) => void {
  return typeof callback === 'function' && callback.name === '' && String(callback).endsWith('[native code] }');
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
  const isDecided = (node: PromiseNode): boolean => !node.pending || spentResolvers.has(node.callbacks?.[0] as object);
  let lost = false;
  for (const node of reachable(start, (each) => (isDecided(each) ? [] : each.consumers))) {
    const onlyCatches = node.callbacks !== undefined && !node.callbacks[0];
    if (isDecided(node)) lost = true;
    else if (node !== start && node.consumers.length === 0 && !onlyCatches) return 'open';
  }
  return lost ? 'lost' : 'nowhere';
}

/** Whether no code has caught this rejection: it has reached nobody, or only a combinator that is still waiting. */
export function isUnread(rejected: PromiseNode): boolean {
  return [...reachable(rejected, (node) => (node.rejected ? node.consumers : []))].every((node) =>
    node.rejected ? !node.read : node.kind === 'combinator' && node.pending,
  );
}
