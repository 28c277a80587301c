// Gets the result of a task that has the option `cache`.
import type * as api from '../gen/messages';
import { decodeValue, type AnyCodec } from '../payload';
import { checkAvailable, unavailableType } from '../unavailable_result';
import { elapsed } from '../rpc/pause';
import { hasCode } from '../upsert';
import type { CacheLookup, Fetched } from './types';

/** The client's calls for one cached task. */
export interface ResultSource {
  codec: AnyCodec | undefined;
  /** Without a timeout, the client's applies. */
  result: (taskId: string, timeout?: number) => Promise<unknown>;
  waitUntilFailure: (timeout: number) => Promise<api.Task>;
  fallback: () => Promise<api.GetCachedResultResponse>;
}

export function toLookup({ status, key, cached, refreshTaskId, fallbackMaxAge }: api.CacheLookup): CacheLookup {
  return { status: status!, key, age: cached?.age, refreshTaskId, fallbackMaxAge };
}

export async function resolveCached(
  source: ResultSource,
  taskId: string,
  lookup: api.CacheLookup,
  timeout: number,
): Promise<Fetched> {
  if (lookup.cached !== undefined) return read(source, lookup.cached, lookup.status === 'stale');
  const deadline = elapsed() + timeout;
  if (lookup.fallbackMaxAge !== undefined) {
    const { state, resultContentType } = await source.waitUntilFailure(timeout);
    const hasResult = state === 'completed' && resultContentType !== unavailableType;
    if (!hasResult && state !== 'cancelled') {
      try {
        const cached = (await source.fallback()).cached!;
        return await read(source, cached, cached.taskId !== taskId);
      } catch (error) {
        // The old result may have been invalidated or have expired since the enqueue.
        if (!hasCode(error, 'NOT_FOUND')) throw error;
      }
    }
  }
  return { value: await source.result(taskId, Math.max(0, deadline - elapsed())), taskId, stale: false };
}

async function read(source: ResultSource, cached: api.CachedResult, stale: boolean): Promise<Fetched> {
  checkAvailable(cached); // A cache entry of data format 5 may have an unavailable result.
  const value = cached.resultIncluded
    ? decodeValue(cached.result, cached.resultContentType, source.codec, 'result')
    : await source.result(cached.taskId);
  return { value, taskId: cached.taskId, stale };
}
