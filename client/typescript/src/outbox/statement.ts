// The INSERT statement of an outbox row.
import type { OutboxRow } from './types';

export interface Syntax {
  escapeName(name: string): string;
  escapeParam(index: number): string;
}

export const postgres: Syntax = { escapeName: (name) => `"${name}"`, escapeParam: (index) => `$${index + 1}` };
/** SQLite accepts it too. */
export const mysql: Syntax = { escapeName: (name) => `\`${name}\``, escapeParam: () => '?' };

const columns = ['uid', 'queue', 'type', 'payload', 'options'] as const;

export function quoted(table: string, syntax: Syntax): string {
  return table
    .split('.')
    .map((part) => syntax.escapeName(part))
    .join('.');
}

export function statement(table: string, syntax: Syntax): string {
  const placeholders = columns.map((_, index) => syntax.escapeParam(index));
  return `INSERT INTO ${quoted(table, syntax)} (${columns.join(', ')}) VALUES (${placeholders.join(', ')})`;
}

export function valuesOf(row: OutboxRow): (string | Buffer)[] {
  return columns.map((column) => row[column]);
}
