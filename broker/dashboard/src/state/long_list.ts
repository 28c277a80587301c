// A list that is loaded page by page. Its rows only change on request, or in live mode while that is not paused.
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Part } from '../api/lists';
import { brokerNow } from './clock';
import { useLoader, type Loaded } from './load';

export interface LongList<T, Cursor> extends Loaded<Part<T, Cursor>> {
  /** Loads the next page. Absent at the end of the list. */
  more?: () => void;
  busy: boolean;
  /** More than the first page is loaded, which pauses live mode until the next refresh. */
  extended: boolean;
}

/** Expensive searches are repeated less often, to limit the load on the broker. */
export const pollInterval = (elapsedMs: number): number => Math.max(2000, 10 * elapsedMs);

export function useLongList<T, Cursor>(
  read: (from: Cursor | undefined, signal: AbortSignal) => Promise<Part<T, Cursor>>,
  keys: unknown[],
  live?: { paused: () => boolean },
): LongList<T, Cursor> {
  // What the user asked for. It stays set while a failed load is retried.
  const pending = useMemo(() => ({ more: false, refresh: false, resume: false }), keys);
  const [askedAt, setAskedAt] = useState<unknown>();
  const mode = useRef(live);
  mode.current = live;
  const loader = useLoader<Part<T, Cursor> & { extended: boolean; time: number; elapsedMs: number }>(
    {
      async load({ signal, before, fresh }) {
        pending.refresh ||= fresh && !pending.resume;
        pending.resume = false;
        const frozen = () => !pending.refresh && (before?.extended || (mode.current?.paused() ?? true));
        if (before && frozen()) return before;
        const kept = pending.more ? before : undefined;
        const start = performance.now();
        const { items, next } = await read(kept?.next, signal);
        if (before && frozen()) return before;
        pending.more = pending.refresh = false;
        const elapsedMs = performance.now() - start;
        return { items: [...(kept?.items ?? []), ...items], next, extended: !!kept, time: brokerNow(), elapsedMs };
      },
      every: live && (({ elapsedMs }) => pollInterval(elapsedMs)),
    },
    keys,
  );
  const { data } = loader.value;
  useLayoutEffect(() => {
    if (!live || !data) return;
    pending.resume = true;
    loader.reload();
  }, [!live]);
  const more = () => {
    pending.more = true;
    setAskedAt(loader.value);
    loader.reload();
  };
  const busy = askedAt === loader.value || loader.value.overdue === true;
  return { ...loader.value, time: data?.time, more: data?.next ? more : undefined, busy, extended: !!data?.extended };
}
