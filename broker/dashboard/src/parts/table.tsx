// A table that draws a hundred rows at a time, however many it has. On a narrow screen each row is a card.
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { route, setParams } from '../state/route';
import { compareText, count } from '../text/format';

export interface Column<T> {
  title: string;
  cell: (row: T) => ComponentChildren;
  /** number: at the right. text: takes the room that is left. buttons: has no visible title. */
  kind?: 'number' | 'text' | 'buttons' | 'select';
  /** Replaces the title. Receives the rows of the current page. */
  header?: (rows: T[]) => ComponentChildren;
  /** Lets the reader sort by it: numbers from the largest, texts from A. */
  order?: (row: T) => number | string;
}

interface Props<T> {
  label: string;
  columns: Column<T>[];
  rows: T[];
  id: (row: T) => string | number | undefined;
  /** Reads more rows, if the list may have more. */
  more?: () => void;
  busy?: boolean;
  pageSize?: number;
}

export const rowsAtOnce = 100;

function sorted<T>(rows: T[], order: Column<T>['order'], reverse: boolean): T[] {
  if (!order) return rows;
  return rows.toSorted((first, second) => {
    const [a, b] = [order(first), order(second)];
    return (reverse ? -1 : 1) * (typeof a === 'string' ? compareText(a, String(b)) : Number(b) - a);
  });
}

export function Table<T>({ label, columns, rows, id, more, busy, pageSize = rowsAtOnce }: Props<T>) {
  const [wanted, setPage] = useState(0);
  const top = useRef<HTMLDivElement>(null);
  const { sort, reverse } = route.value.params;
  const sortedBy = columns.find((column) => column.order && column.title.toLowerCase() === sort);
  const lastPage = Math.max(0, Math.ceil(rows.length / pageSize) - 1);
  const page = Math.min(wanted, lastPage);
  const first = page * pageSize;
  const shown = sorted(rows, sortedBy?.order, !!reverse).slice(first, first + pageSize);

  const turnTo = (next: number) => {
    if (next > lastPage) more?.();
    setPage(shown.length < pageSize ? Math.min(next, lastPage) : next);
    top.current?.scrollIntoView({ block: 'start' });
  };
  const sortBy = (column: Column<T>) => {
    setPage(0);
    setParams({ sort: column.title.toLowerCase(), reverse: column === sortedBy && !reverse ? 'yes' : undefined });
  };
  const direction = (column: Column<T>) =>
    column !== sortedBy ? undefined : (column.kind === 'number') === !reverse ? 'descending' : 'ascending';

  return (
    <div class="table" ref={top}>
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map((column) => (
              <th
                key={column.title}
                scope="col"
                class={column.kind}
                data-title={column.title}
                aria-sort={direction(column)}
              >
                {column.header ? (
                  column.header(shown)
                ) : column.order ? (
                  <button type="button" onClick={() => sortBy(column)}>
                    {column.title}
                  </button>
                ) : (
                  <span class={column.kind === 'buttons' ? 'unseen' : undefined}>{column.title}</span>
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shown.map((row) => (
            <tr key={id(row)}>
              {columns.map((column) => (
                <td key={column.title} class={column.kind} data-title={column.title}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {(lastPage > 0 || more) && (
        <div class="pager">
          <span class="muted" role="status">
            {count(first + 1)} to {count(first + shown.length)} of {count(rows.length)}
            {more && ' loaded'}
          </span>
          <button type="button" disabled={page === 0} onClick={() => turnTo(page - 1)}>
            Previous
          </button>
          <button type="button" disabled={page === lastPage && (!more || busy)} onClick={() => turnTo(page + 1)}>
            {more && shown.length < pageSize ? 'Continue searching' : 'Next'}
          </button>
        </div>
      )}
    </div>
  );
}
