// Inserts outbox rows through the application's database driver, without depending on any.
import { invalidField, shown } from '../errors';
import { checkOptions } from '../options';
import type { OutboxOptions, OutboxRow, Transaction } from './types';

const tableName = /^([A-Za-z_]\w{0,62}\.)?[A-Za-z_]\w{0,55}$/;
const expected = 'must be a client of pg, a connection of mysql2/promise, or a function that inserts the row';

export function inserterFor(tx: Transaction, options: OutboxOptions): (row: OutboxRow) => unknown {
  checkOptions(options, ['table']);
  if (typeof tx === 'function') {
    // The transactions of Knex and Postgres.js are functions, but calling them inserts nothing.
    if (has(tx, 'raw') || has(tx, 'unsafe')) throw invalidField('tx', expected);
    if (options.table !== undefined) throw invalidField('table', 'does not apply to a function; name the table there');
    return tx;
  }
  // Errors do not show `tx`, which contains the password.
  if (typeof tx !== 'object' || tx === null) throw invalidField('tx', expected);
  if (has(tx, 'totalCount') || has(tx, 'getConnection')) {
    throw invalidField('tx', "a pool would insert outside your transaction; pass the transaction's connection");
  }
  const { table = 'penstock_outbox' } = options;
  if (typeof table !== 'string' || !tableName.test(table)) {
    const rule = 'must be [SCHEMA.]NAME, of letters, digits and underscores, with at most 56 in NAME';
    throw invalidField('table', `${rule}, got ${shown(table)}`);
  }
  if ('beginTransaction' in tx) {
    // A callback API would not report a failed insert.
    if (has(tx, 'promise') || !has(tx, 'execute')) throw invalidField('tx', expected);
    return (row) => tx.execute(statement(table, '`', '?, ?, ?, ?, ?'), valuesOf(row));
  }
  if (typeof tx.query !== 'function') throw invalidField('tx', expected);
  return (row) => tx.query(statement(table, '"', '$1, $2, $3, $4, $5'), valuesOf(row));
}

function has(target: object, property: string): boolean {
  return property in target;
}

function statement(table: string, quote: string, placeholders: string): string {
  const name = quote + table.replace('.', `${quote}.${quote}`) + quote;
  return `INSERT INTO ${name} (uid, queue, type, payload, options) VALUES (${placeholders})`;
}

function valuesOf({ uid, queue, type, payload, options }: OutboxRow): (string | Buffer)[] {
  return [uid, queue, type, payload, options];
}
