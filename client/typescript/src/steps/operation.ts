import type { ApplyStepRequestInit, Step, StepKind, StepOrigin } from '../gen/messages';
import { destinationOf, type PromiseNode } from './promises/graph';
import type { Tracker } from './promises/tracker';

/** What differs between the kinds of steps. */
export interface Action<Value = unknown> {
  /** The name of the signal, for a wait. */
  signal?: string;
  /** How many steps it counts as. Default 1. */
  size?: number;
  /** Throws if the stored step differs from this call. */
  check?: (step: Step) => void;
  /** Creates the step, or continues a stored one that is incomplete. A read has none. */
  apply?: (operation: Operation) => Promise<Step>;
  /** Returns the value of a step that has ended. */
  read: (step: Step, operation: Operation) => Value | Promise<Value>;
}

/** Wraps an error that the handler may catch. Any other error of an action ends the run. */
export class ApplicationError extends Error {
  constructor(cause: unknown) {
    super('a step failed', { cause });
  }
}

/** One call of a step, or a read that is not part of the history. */
export class Operation {
  /** It is `held` by the replay gate, `waiting` for the broker or its next attempt, and `ready` to be delivered. */
  phase: 'held' | 'working' | 'waiting' | 'ready' | 'delivered' = 'waiting';
  /** The stored wait that this one takes over. */
  replaces: string | undefined;
  /** Its iterator runs only to compare the items, so what it emits or logs is a repetition. */
  repeats = false;
  action: Action | undefined;
  step: Step | undefined;
  /** The fields that the step's first request must have. */
  header: Pick<ApplyStepRequestInit, 'handled'> & { name: string; origin: StepOrigin };
  /** Something other than an outcome, such as a timer, may have led to the call while other steps were open. */
  spontaneous = false;
  /** The handler has ended, so the step must not suspend its middleware. */
  released = false;
  failure: { error: unknown } | undefined;
  /** The latest call of `action.apply`. */
  applying: Promise<Step> | undefined;
  retryTimer: NodeJS.Timeout | undefined;
  /** The steps that its iterator has awaited. */
  readonly nested = new Set<Operation>();
  readonly promise: Promise<unknown>;
  readonly node: PromiseNode;
  resolve!: (value: unknown) => void;
  reject!: (error: unknown) => void;

  constructor(
    readonly name: string,
    readonly kind: StepKind | 'read',
    origin: StepOrigin,
    tracker: Tracker,
  ) {
    this.header = { name, origin };
    this.promise = new Promise((resolve, reject) => Object.assign(this, { resolve, reject }));
    // The scheduler reports a failure that nobody has awaited.
    this.promise.catch(() => undefined);
    this.node = tracker.track(this.promise);
    this.node.kind = 'step';
  }

  /** 0 for an outcome that is not part of the history. */
  get sequence(): number {
    return this.step?.sequence ?? 0;
  }

  /** Whether it is executing code that does not itself wait for a step. */
  isBusy(visited = new Set<Operation>()): boolean {
    if (this.phase !== 'working') return false;
    if (visited.has(this)) return true;
    visited.add(this);
    const isAwaited = ({ phase, node }: Operation): boolean => phase !== 'delivered' && destinationOf(node) === 'open';
    return ![...this.nested].some((inner) => isAwaited(inner) && !inner.isBusy(visited));
  }
}

export function hasEnded({ state }: Step): boolean {
  return state !== 'running' && state !== 'pending';
}
