import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { reloadAll } from '../state/load';
import { go, href, route } from '../state/route';
import { valuesOf } from './field';

/** A form whose values become the parameters of this page's address. */
export function FilterForm({ children }: { children: ComponentChildren }) {
  const form = useRef<HTMLFormElement>(null);
  const { page, params } = route.value;
  const address = href(page, '', params);
  // After a link or the Back button, the fields show the address and not what was typed before.
  useLayoutEffect(() => form.current?.reset(), [address]);
  return (
    <form
      ref={form}
      class="card filter"
      role="search"
      aria-label="Filter"
      onSubmit={(event) => {
        event.preventDefault();
        const next = href(page, '', valuesOf(event.currentTarget));
        if (next === address) reloadAll();
        else go(next);
      }}
    >
      {children}
    </form>
  );
}
