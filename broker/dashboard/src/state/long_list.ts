// A list that is read as far as the reader wants. It stands still, so that no row moves away under the pointer.
import { useMemo, useState } from 'preact/hooks';
import type { Part } from '../api/lists';
import { useLoader, type Loaded } from './load';

export interface LongList<T, Cursor> extends Loaded<Part<T, Cursor>> {
  /** Reads on. Absent at the list's end. */
  more?: () => void;
  busy: boolean;
}

export function useLongList<T, Cursor>(
  read: (from: Cursor | undefined, signal: AbortSignal) => Promise<Part<T, Cursor>>,
  keys: unknown[],
): LongList<T, Cursor> {
  const wish = useMemo(() => ({ more: false }), keys);
  const [askedAt, setAskedAt] = useState<unknown>();
  const loader = useLoader<Part<T, Cursor>>(
    {
      async load({ signal, before }) {
        const kept = wish.more ? before : undefined;
        const part = await read(kept?.next, signal);
        wish.more = false;
        return { items: [...(kept?.items ?? []), ...part.items], next: part.next };
      },
    },
    keys,
  );
  const more = () => {
    wish.more = true;
    setAskedAt(loader.value);
    loader.reload();
  };
  const busy = askedAt === loader.value || loader.value.overdue === true;
  return { ...loader.value, more: loader.value.data?.next ? more : undefined, busy };
}
