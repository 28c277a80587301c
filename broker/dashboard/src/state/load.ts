// Loads what a page shows, and keeps it fresh. Nothing is polled while the tab is hidden, and a load begins only when
// the one before has ended, so a slow broker is never asked faster than it answers.
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { asCallError, repeatedLoads, type CallError } from '../api/connect';
import { brokerNow } from './clock';
import { Store, useStore } from './store';

export interface Loaded<T> {
  /** The last good answer. It stays while the broker is away. */
  data?: T;
  /** When it came, by the broker's clock. */
  time?: number;
  error?: CallError;
  /** The answer takes so long that `data` is stale. */
  overdue?: boolean;
}

export interface Turn<T> {
  signal: AbortSignal;
  before: T | undefined;
  /** The reader changed something or asked for it, so an answer from a cache will not do. */
  fresh: boolean;
}

export interface Source<T> {
  load: (turn: Turn<T>) => Promise<T>;
  /** Milliseconds until the next load. Without them it loads again only after an action. */
  every?: number | ((data: T) => number | undefined);
}

const retryMs = 2000;
const refusedRetryMs = 10_000;
const overdueMs = 6000;
const giveUpMs = 60_000;

const changes = new Store(0);
/** Counts the calls that were refused for want of a token. */
export const refusals = new Store(0);

/** Loads everything on the screen again. */
export const reloadAll = (): void => changes.set(changes.value + 1);

export class Loader<T> extends Store<Loaded<T>> {
  private timer: number | undefined;
  private running: AbortController | undefined;
  private polls = false;

  constructor(public source: Source<T>) {
    super({});
  }

  /** Returns what stops it. */
  start(): () => void {
    const onVisible = () => {
      if (!document.hidden && this.polls && !this.running) void this.turn(false);
    };
    document.addEventListener('visibilitychange', onVisible);
    const unsubscribe = changes.subscribe(() => this.reload());
    void this.turn(false);
    return () => {
      document.removeEventListener('visibilitychange', onVisible);
      unsubscribe();
      this.cancel();
    };
  }

  reload(): void {
    void this.turn(true);
  }

  private cancel(): void {
    window.clearTimeout(this.timer);
    this.running?.abort();
    this.running = undefined;
  }

  private async turn(fresh: boolean): Promise<void> {
    this.cancel();
    const running = (this.running = new AbortController());
    if (!fresh && this.value.data !== undefined) repeatedLoads.add(running.signal);
    this.timer = window.setTimeout(() => {
      this.set({ ...this.value, overdue: true });
      this.timer = window.setTimeout(() => running.abort(), giveUpMs);
    }, overdueMs);

    let next: Loaded<T>;
    let wait: number | undefined;
    try {
      const data = await this.source.load({ signal: running.signal, before: this.value.data, fresh });
      const { every } = this.source;
      next = { data, time: brokerNow() };
      wait = typeof every === 'function' ? every(data) : every;
    } catch (thrown) {
      const error = asCallError(thrown);
      const passing = error.away || error.code === 'resource_exhausted';
      next = passing ? { data: this.value.data, time: this.value.time, error } : { error };
      wait = passing ? retryMs : this.source.every && error.code !== 'not_found' ? refusedRetryMs : undefined;
    }
    if (this.running !== running) return;

    window.clearTimeout(this.timer);
    this.running = undefined;
    this.polls = wait !== undefined;
    if (this.polls) {
      this.timer = window.setTimeout(() => {
        if (!document.hidden) void this.turn(false);
      }, wait);
    }
    this.set(next);
    if (next.error?.needsSignIn) refusals.set(refusals.value + 1);
  }
}

/** Loads from `source`, and begins anew when one of `keys` changes. */
export function useLoader<T>(source: Source<T>, keys: unknown[]): Loader<T> {
  const loader = useMemo(() => new Loader(source), keys);
  loader.source = source;
  useStore(loader);
  useLayoutEffect(() => loader.start(), [loader]);
  return loader;
}

export const useLoad = <T>(source: Source<T>, keys: unknown[]): Loaded<T> => useLoader(source, keys).value;
