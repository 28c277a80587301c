// The INSERT statements of outbox rows.
import type { OutboxRow } from './types';

export interface Syntax {
  escapeName(name: string): string;
  escapeParam(index: number): string;
}

export const postgres: Syntax = { escapeName: (name) => `"${name}"`, escapeParam: (index) => `$${index + 1}` };
/** SQLite accepts it too. */
export const mysql: Syntax = { escapeName: (name) => `\`${name}\``, escapeParam: () => '?' };

const columns = ['uid', 'queue', 'type', 'payload', 'options'] as const;

/** Within the limits of all supported databases: on parameters, on packets, and on SQLite's compound statements. */
const statementRowsMax = 256;
const statementBytesMax = 1 << 20;

export function quoted(table: string, syntax: Syntax): string {
  return table
    .split('.')
    .map((part) => syntax.escapeName(part))
    .join('.');
}

export function statement(table: string, syntax: Syntax, rows: readonly OutboxRow[]): string {
  const tuples = rows.map((_, row) => columns.map((_, at) => syntax.escapeParam(row * columns.length + at)).join(', '));
  return `INSERT INTO ${quoted(table, syntax)} (${columns.join(', ')}) VALUES (${tuples.join('), (')})`;
}

export function valuesOf(rows: readonly OutboxRow[]): (string | Buffer)[] {
  return rows.flatMap((row) => columns.map((column) => row[column]));
}

/** The rows of each statement. Their number is a power of two, because drivers keep every distinct statement prepared. */
export function* statementsOf(rows: readonly OutboxRow[]): Iterable<OutboxRow[]> {
  for (let first = 0; first < rows.length;) {
    let batch = rows.slice(first, first + statementRowsMax);
    let room = statementBytesMax;
    const overflow = batch.findIndex(({ payload, options }) => (room -= payload.length + options.length) < 0);
    const fitting = overflow < 0 ? batch.length : Math.max(overflow, 1);
    batch = batch.slice(0, 2 ** Math.floor(Math.log2(fitting)));
    first += batch.length;
    yield batch;
  }
}
