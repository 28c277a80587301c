// Tells the code of a durable handler from step bodies and from the library's own code.
import { AsyncLocalStorage } from 'node:async_hooks';
import type { FollowUps } from '../worker/follow_ups';
import type { Operation } from './operation';
import type { Tracker } from './promises/tracker';

export interface Scope {
  /** Tracks the promises that the code creates. In an iterator, it is set by the first step. */
  tracker?: Tracker;
  /** The step whose body or iterator is running. */
  operation?: Operation;
  /** This attempt of the body has thrown or timed out. */
  failed?: boolean;
  /** This attempt of the body has succeeded. */
  returned?: boolean;
  /** The follow-up tasks of a body. */
  followUps?: FollowUps;
  /** Those that pass through enqueue middleware. */
  pendingFollowUps?: Promise<unknown>[];
}

/** Empty in a handler's own code. */
export const scopes = new AsyncLocalStorage<Scope>();
