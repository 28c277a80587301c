import type { ComponentChildren } from 'preact';
import { reloadAll, type Loaded } from '../state/load';
import { status } from '../state/status';
import { sentence } from '../text/format';
import { Note } from './bits';
import { Ago } from './time';

/** Shows what was loaded, or why there is nothing. */
export function Loading<T>({ of, children }: { of: Loaded<T>; children: (data: T) => ComponentChildren }) {
  const { data, error, time, overdue } = of;
  if (data === undefined) {
    return error ? <Note tone="bad">{sentence(error.message)}</Note> : <p class="waiting">Loading…</p>;
  }
  // When the whole broker is away, the banner at the top says so for all.
  const toldAbove = status.value.error ?? status.value.overdue;
  return (
    <>
      {(error ?? overdue) && !toldAbove && (
        <Note tone="warn">
          {error ? sentence(error.message) : 'The broker is responding slowly.'} Last updated <Ago time={time} />.
        </Note>
      )}
      {children(data)}
    </>
  );
}

/** For what is not polled: how old it is, and a button to read it again. */
export const Refresh = ({ of, note }: { of: Loaded<unknown>; note?: string }) => (
  <>
    {of.time !== undefined && (
      <span class="muted">
        {note ?? (
          <>
            Updated <Ago time={of.time} />
          </>
        )}
      </span>
    )}
    <button type="button" onClick={reloadAll}>
      Refresh
    </button>
  </>
);
