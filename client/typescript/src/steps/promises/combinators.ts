// Wraps `Promise.all`, `allSettled`, `any` and `race`, because no hook tells which inputs belong to which result.
import { taskStorage } from '../../worker/current_task';
import { scopes } from '../scope';
import type { PromiseNode } from './graph';
import { currentTracker, nodeOf, type Tracker } from './tracker';

type Settle = (value: unknown) => unknown;
let areWrapped = false;

/** This must precede all handlers: `Promise.race([task.step...])` reads `race` before it reads `step`. */
export function wrapCombinators(): void {
  for (const name of areWrapped ? [] : ['all', 'allSettled', 'any', 'race']) {
    const native = Reflect.get(Promise, name) as Settle;
    const wrapper = function (this: unknown, inputs: unknown): unknown {
      const tracker = this === Promise ? currentTracker() : undefined;
      const task = tracker || !scopes.getStore() ? taskStorage.getStore() : undefined;
      if (task) task.branching = name === 'all' ? (task.branching ?? 'joined') : 'independent';
      return native.call(tracker ? trackingClass(tracker) : this, inputs);
    };
    Reflect.set(Promise, name, Object.defineProperty(wrapper, 'name', { value: name }));
  }
  areWrapped = true;
}

/** A combinator constructs its result with this class, and subscribes to each input through its `resolve`. */
function trackingClass(tracker: Tracker): unknown {
  let combinator: PromiseNode;
  function Result(executor: (resolve: Settle, reject: Settle) => void): Promise<unknown> {
    combinator = tracker.track(new Promise(executor));
    combinator.kind = 'combinator';
    return combinator.promise;
  }
  const relay = (settle: Settle) => (value: unknown) => tracker.onInput(combinator, () => settle(value));
  const subscribe = (input: Promise<unknown>, resolve: Settle, reject: Settle): unknown => {
    const node = nodeOf(input);
    combinator.hasUntrackedInput ||= node === undefined;
    if (!node?.tracker.active || !node.pending) return input.then(resolve, reject);
    node.feed(combinator);
    return Promise.prototype.then.call(input, relay(resolve), relay(reject));
  };
  Result.resolve = (value: unknown) => ({ then: subscribe.bind(undefined, Promise.resolve(value)) });
  return Result;
}
