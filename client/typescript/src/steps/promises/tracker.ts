// Builds the promise graph of durable handlers. The hooks are active only while such a handler runs.
//
// V8's hooks do not tell which async function awaits a native promise, but they do for a subclass. A handler's promises
// therefore count as a subclass while they are pending, which delays their continuations by a microtask or two.
import { createHook } from 'node:async_hooks';
import { promiseHooks } from 'node:v8';
import { taskStorage } from '../../worker/current_task';
import { scopes } from '../scope';
import { PromiseNode, spentCallbacks } from './graph';

/** The hidden property of a promise that has its node. A WeakMap is much slower. */
const nodeKey = Symbol('node');
export const nodeOf = (promise: object): PromiseNode | undefined => (promise as { [nodeKey]?: PromiseNode })[nodeKey];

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
/** The promise whose callback is running. */
let derived: PromiseNode | undefined;
/** The promise for which the engine is calling a thenable. */
let adopter: PromiseNode | undefined;

/** Tracks the promises of one run. */
export class Tracker {
  active = false;
  /** It has started after the handler. */
  isLate = true;
  /** Whether code outside steps has started a timer or I/O. */
  hasStartedIo = false;
  /** Pending promises that are not derived from another one. */
  readonly sources = new Set<PromiseNode>();

  constructor(
    readonly onSettled: () => void,
    /** An input of a combinator, such as `Promise.race`, has settled. `pass` tells the combinator. */
    readonly onInput: (combinator: PromiseNode, pass: () => void) => void,
  ) {}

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
    let node = nodeOf(promise);
    if (node !== undefined) return node;
    Reflect.defineProperty(promise, nodeKey, { value: (node = new PromiseNode(promise, this)) });
    if (Object.getPrototypeOf(promise) === Promise.prototype) Reflect.setPrototypeOf(promise, TrackedPromise.prototype);
    return node;
  }
}

class TrackedPromise<Value> extends Promise<Value> {
  static override readonly [Symbol.species] = Promise;

  override then<Fulfilled = Value, Rejected = never>(
    onFulfilled?: ((value: Value) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    const result = super.then(onFulfilled, onRejected);
    const node = nodeOf(this);
    if (!node?.tracker.active || !node.pending) return result;
    const consumer = node.tracker.track(result);
    consumer.markCreated(true);
    consumer.onFulfilled = onFulfilled || null;
    if (adopter !== undefined && onFulfilled && onRejected) {
      node.feed(adopter);
      consumer.inputs.push(node);
    } else node.feed(consumer);
    return result;
  }
}

// `await`, `then` and the combinators all read this property.
void Object.defineProperty(TrackedPromise.prototype, 'constructor', {
  get(this: object): unknown {
    const node = nodeOf(this);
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

export function currentTracker(): Tracker | undefined {
  const tracker = (scopes.getStore() ?? taskStorage.getStore()?.scheduler)?.tracker;
  return tracker?.active ? tracker : undefined;
}

function init(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
  const previous = newest;
  newest = undefined;
  const tracker = currentTracker();
  if (tracker === undefined) return;
  // `await` wraps its operand in a child of the async function's promise, and subscribes to it without `then`.
  if (parent && previous?.parent && previous.node === nodeOf(parent) && !previous.node.subscribed) {
    const waiter = tracker.track(previous.parent);
    waiter.kind = 'async';
    waiter.inputs = [];
    previous.node.awaitsCallback = false;
    return previous.node.feed(waiter);
  }
  const node = tracker.track(promise);
  node.markCreated(parent !== undefined);
  if (promise instanceof TrackedPromise) newest = { node, parent };
  if (parent === undefined) tracker.sources.add(node);
}

function settled(promise: Promise<unknown>): void {
  const node = nodeOf(promise);
  if (!node?.tracker.active) return;
  node.markSettled();
  const callback = node.tracker.sources.delete(node) && derived?.onFulfilled;
  // The `resolve` function of a promise has no name.
  if (callback && callback.name === '' && node.createdAt < derived!.createdAt) spentCallbacks.add(callback);
  node.tracker.onSettled();
}

function before(promise: Promise<unknown>): void {
  resetMicrotask();
  const node = nodeOf(promise);
  if (node?.awaitsCallback) (derived = node).awaitsCallback = false;
  else adopter = node;
}

function resetMicrotask(): void {
  newest = derived = adopter = undefined;
}
