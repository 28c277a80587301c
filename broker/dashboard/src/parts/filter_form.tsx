import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { reloadAll } from '../state/load';
import { usesUtc } from '../state/preferences';
import { go, href, route, type Params } from '../state/route';
import { withZone } from '../text/zone';
import { valuesOf } from './field';

interface Props {
  /** The names of the fields that accept a local date. */
  dates: string[];
  /** Parameters that are not part of the filter. */
  keep?: Params;
  /** Reports whether the fields hold changes that have not been submitted. */
  onEdited?: (edited: boolean) => void;
  children: ComponentChildren;
}

const isEdited = (form: HTMLFormElement) =>
  [...form.querySelectorAll('input')].some(
    ({ name, value, defaultValue }) => name && value.trim() !== defaultValue.trim(),
  );

/** A form whose values become the parameters of this page's address. */
export function FilterForm({ dates, keep, onEdited, children }: Props) {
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
      onInput={(event) => onEdited?.(isEdited(event.currentTarget))}
      onReset={() => onEdited?.(false)}
      onSubmit={(event) => {
        event.preventDefault();
        const values: Params = valuesOf(event.currentTarget);
        for (const name of dates) values[name] = withZone(values[name], usesUtc());
        const next = href(page, '', { ...values, ...keep });
        if (next !== address) return go(next);
        event.currentTarget.reset();
        reloadAll();
      }}
    >
      {children}
    </form>
  );
}
