import type { Span } from '../span';

/** Reuses the result of an equal task. Durations count from that task's completion. */
export interface CachePolicy {
  /** How long a result is fresh. Required, unless the task definition sets it. */
  ttl?: Span | undefined;
  /** How long after the TTL the result is still returned, while one task refreshes it. */
  staleWhileRevalidate?: Span | undefined;
  /** How long after the TTL the result may replace that of a failing task. */
  staleIfError?: Span | undefined;
  /** Identifies the result within the queue. Default: a hash of the type, the group, the payload and the headers. */
  key?: string | undefined;
  /**
   * The names of the headers on which the result depends. Default: all except trace context, or none with `key`.
   * A policy that was read from the broker has the form `{ headers }`.
   */
  vary?: readonly string[] | { headers: readonly string[] } | undefined;
}

/** What an enqueue found in the cache. Durations are in milliseconds. */
export interface CacheLookup {
  status: 'miss' | 'hit' | 'stale' | 'joined';
  key: string;
  /** With `hit` and `stale`: the time since the task completed. */
  age: number | undefined;
  /** With `stale`: the task that refreshes the result. Empty if the queue rejected it. */
  refreshTaskId: string;
  /** Set if an older result may replace this task's, as `staleIfError` allows. */
  fallbackMaxAge: number | undefined;
}

/** A result and its origin. */
export interface Fetched<Result = unknown> {
  value: Result;
  /** The task that produced the value. */
  taskId: string;
  /** Whether the value is older than its TTL. */
  stale: boolean;
}

/** One key of a queue, or all its keys. */
export type CacheKeys = { queue: string; key: string } | { queue: string; all: true };
