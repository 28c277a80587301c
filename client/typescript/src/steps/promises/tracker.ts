// Builds the promise graph of durable handlers. The hooks are active only while such a handler runs.
//
// V8's hooks do not tell which async function awaits a native promise, but they do for a subclass. A handler's promises
// therefore count as a subclass while they are pending, which delays their continuations by a microtask or two.
import { createHook } from 'node:async_hooks';
import { promiseHooks } from 'node:v8';
import { taskStorage } from '../../worker/current_task';
import { scopes } from '../scope';
import { isResolver, PromiseNode } from './graph';

export interface TrackerEvents {
  onSettled: () => void;
  /** An input of a combinator, such as `Promise.race`, has settled. `pass` tells the combinator. */
  onInput: (combinator: PromiseNode, pass: () => void) => void;
}

// eslint-disable-next-line @typescript-eslint/no-extraneous-class -- lets a subclass add private fields to any object
class Existing {
  constructor(target: object) {
    return target;
  }
}

/** Stores a promise's node in a private field. A WeakMap is much slower, and a property would appear in logs. */
class NodeField extends Existing {
  #node: PromiseNode | undefined;

  static get(promise: object): PromiseNode | undefined {
    return #node in promise ? promise.#node : undefined;
  }

  static set(promise: object, node: PromiseNode): void {
    new NodeField(promise).#node = node;
  }
}

let activeTrackers = 0;
let stopHooks: () => void;
const ioHook = createHook({
  init(_, type) {
    // Node.js names the resources of its I/O in uppercase.
    if (type === 'PROMISE' || (type !== 'Timeout' && type !== type.toUpperCase())) return;
    const tracker = scopes.getStore()?.operation ? undefined : currentTracker();
    if (tracker !== undefined) tracker.hasStartedIo = true;
  },
});

// The state of the current microtask.
let newest: { node: PromiseNode; parent: Promise<unknown> | undefined } | undefined;
/** Promises that may be the result of the combinator that is running. */
let candidates: PromiseNode[] = [];
/** The promise for which the engine is calling a thenable. */
let adopter: PromiseNode | undefined;
let inFinally = false;

/** Tracks the promises of one run. */
export class Tracker {
  active = false;
  /** Whether code outside steps has started a timer or I/O. */
  hasStartedIo = false;
  /** Pending promises that are not derived from another one. */
  readonly sources = new Set<PromiseNode>();

  constructor(readonly events: TrackerEvents) {}

  start(): void {
    this.active = true;
    if (activeTrackers++ > 0) return;
    stopHooks = promiseHooks.createHook({ init, settled, before, after: resetMicrotask }) as () => void;
    ioHook.enable();
  }

  stop(): void {
    if (!this.active) return;
    this.active = false;
    this.sources.clear();
    if (--activeTrackers > 0) return;
    stopHooks();
    ioHook.disable();
    resetMicrotask();
  }

  track(promise: Promise<unknown>): PromiseNode {
    let node = NodeField.get(promise);
    if (node !== undefined) return node;
    NodeField.set(promise, (node = new PromiseNode(promise, this)));
    if (isPlain(promise)) Reflect.setPrototypeOf(promise, TrackedPromise.prototype);
    return node;
  }
}

class TrackedPromise<Value> extends Promise<Value> {
  static override readonly [Symbol.species] = Promise;

  override then<Fulfilled = Value, Rejected = never>(
    onFulfilled?: ((value: Value) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    const node = NodeField.get(this);
    if (!node?.tracker.active || !node.pending) return super.then(onFulfilled, onRejected);
    if (!inFinally && isResolver(onFulfilled) && isResolver(onRejected)) {
      const combinator = combinatorOf(node);
      if (combinator !== undefined) {
        combinator.kind = 'combinator';
        node.feed(combinator);
        const relay = (resolver: (value: unknown) => unknown) => (value: unknown) =>
          node.tracker.events.onInput(combinator, () => resolver(value));
        return super.then(relay(onFulfilled), relay(onRejected)) as Promise<never>;
      }
      if (adopter !== undefined) {
        node.feed(adopter);
        return super.then(onFulfilled, onRejected) as Promise<never>;
      }
    }
    const derived = super.then(onFulfilled, onRejected);
    const consumer = node.tracker.track(derived);
    consumer.markCreated(true);
    consumer.callbacks = [onFulfilled, onRejected];
    node.feed(consumer);
    return derived;
  }

  override finally(onFinally?: (() => void) | null): Promise<Value> {
    inFinally = true;
    try {
      return super.finally(onFinally);
    } finally {
      inFinally = false;
    }
  }
}

// `await`, `then` and the combinators all read this property.
void Object.defineProperty(TrackedPromise.prototype, 'constructor', {
  get(this: object): unknown {
    const node = NodeField.get(this);
    if (node === undefined) return Promise;
    node.subscribed = true;
    node.onSubscribe?.();
    if (node.tracker.active && node.pending) return TrackedPromise;
    node.read = true;
    return Promise;
  },
  set(this: object, value: unknown): void {
    Object.defineProperty(this, 'constructor', { value, writable: true, configurable: true });
  },
});

function isPlain(promise: object): boolean {
  return Object.getPrototypeOf(promise) === Promise.prototype;
}

/** A combinator creates its result, and then calls `Promise.resolve(input).then` for each input. */
function combinatorOf(input: PromiseNode): PromiseNode | undefined {
  if (input !== newest?.node || newest.parent !== undefined) return undefined;
  const isResult = (node: PromiseNode): boolean =>
    node !== input && node.kind !== 'async' && node.pending && !node.subscribed;
  candidates.length = candidates.findLastIndex(isResult) + 1;
  return candidates.at(-1);
}

function currentTracker(): Tracker | undefined {
  const tracker = (scopes.getStore() ?? taskStorage.getStore()?.scheduler)?.tracker;
  return tracker?.active ? tracker : undefined;
}

function init(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
  const previous = newest;
  newest = undefined;
  const tracker = currentTracker();
  if (tracker === undefined) return;
  // `await` wraps its operand in a child of the async function's promise, and subscribes to it without `then`.
  if (parent && previous?.parent && previous.node === NodeField.get(parent) && !previous.node.subscribed) {
    const waiter = tracker.track(previous.parent);
    waiter.kind = 'async';
    waiter.inputs = [];
    previous.node.awaitsCallback = false;
    return previous.node.feed(waiter);
  }
  const result = candidates.at(-1);
  if (parent && result?.subscribed === false && !NodeField.get(parent)) result.hasUntrackedInput = true;
  const node = tracker.track(promise);
  node.markCreated(parent !== undefined);
  if (promise instanceof TrackedPromise) newest = { node, parent };
  if (parent !== undefined) return;
  candidates.push(node);
  tracker.sources.add(node);
}

function settled(promise: Promise<unknown>): void {
  const node = NodeField.get(promise);
  if (!node?.tracker.active) return;
  node.markSettled();
  node.tracker.sources.delete(node);
  node.tracker.events.onSettled();
}

function before(promise: Promise<unknown>): void {
  resetMicrotask();
  const node = NodeField.get(promise);
  if (node?.awaitsCallback) node.awaitsCallback = false;
  else adopter = node;
}

function resetMicrotask(): void {
  newest = adopter = undefined;
  if (candidates.length > 0) candidates = [];
}
