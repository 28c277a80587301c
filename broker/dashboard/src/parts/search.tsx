// Narrows a list that the page has whole. The text is in the address.
import { route, setParams } from '../state/route';

export const Search = ({ label }: { label: string }) => (
  <input
    type="search"
    aria-label={label}
    placeholder={label}
    value={route.value.params.find ?? ''}
    onInput={(event) => setParams({ find: event.currentTarget.value })}
  />
);

export function found<T>(rows: T[], words: (row: T) => (string | undefined)[]): T[] {
  const text = route.value.params.find?.trim().toLowerCase();
  return text ? rows.filter((row) => words(row).some((word) => word?.toLowerCase().includes(text))) : rows;
}
