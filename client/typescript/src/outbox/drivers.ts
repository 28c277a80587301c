// Inserts outbox rows through the application's database driver, without depending on any.
import { invalidField, shown } from '../errors';
import { checkOptions } from '../options';
import { warn } from '../warnings';
import { hasMethod, ormInserter, type Insert } from './orms';
import { mysql, postgres, statement, valuesOf } from './statement';
import type { MysqlConnection, OutboxOptions, PgClient, Transaction } from './types';

const tableName = /^([A-Za-z_]\w{0,62}\.)?[A-Za-z_]\w{0,55}$/;
const expected =
  'must be a client of pg, a connection of mysql2/promise, a transaction of Prisma, Drizzle, Knex, Kysely or TypeORM, ' +
  'or a function that inserts the row';
/** SERVER_STATUS_IN_TRANS of the MySQL protocol. */
const inTransaction = 1;

export function inserterFor(tx: Transaction, options: OutboxOptions): Insert {
  checkOptions(options, ['table']);
  // Errors do not show `tx`, which contains the password.
  if (Object(tx) !== tx) throw invalidField('tx', expected);
  const { table = 'penstock_outbox' } = options;
  if (typeof table !== 'string' || !tableName.test(table)) {
    const rule = 'must be [SCHEMA.]NAME, of letters, digits and underscores, with at most 56 in NAME';
    throw invalidField('table', `${rule}, got ${shown(table)}`);
  }
  const adapter = ormInserter(tx, table);
  if (adapter !== undefined) return adapter;
  const insert = typeof tx === 'function' ? functionInserter(tx, options) : driverInserter(tx, table);
  return async (row) => {
    if (!wasAutocommitted(tx, await confirm(insert(row), row.type))) return;
    warn(
      'autocommit-outbox',
      row.type,
      `enqueueIn committed a task of type ${row.type} on its own, so no rollback can remove it; begin a transaction on the connection first`,
    );
  };
}

/** Older versions of pg and other drivers do not report their transaction's status. */
function wasAutocommitted(tx: object, result: unknown): boolean {
  if ((tx as { getTransactionStatus?: () => unknown }).getTransactionStatus?.() === 'I') return true;
  const status = (result as { serverStatus?: unknown }[] | undefined)?.[0]?.serverStatus;
  return typeof status === 'number' && (status & inTransaction) === 0;
}

function functionInserter(insert: Insert, { table }: OutboxOptions): Insert {
  // A transaction of Postgres.js is a function, but calling it inserts nothing.
  if ('raw' in insert || 'unsafe' in insert) throw invalidField('tx', expected);
  if (table !== undefined) throw invalidField('table', 'does not apply to a function; name the table there');
  return insert;
}

function driverInserter(tx: object, table: string): Insert {
  if (['totalCount', 'getConnection', '$pool'].some((property) => property in tx)) {
    throw invalidField('tx', "a pool would insert outside your transaction; pass the transaction's connection");
  }
  if (hasMethod(tx, 'beginTransaction')) {
    // A callback API would not report a failed insert.
    if ('promise' in tx || !hasMethod(tx, 'execute')) throw invalidField('tx', expected);
    return (row) => (tx as MysqlConnection).execute(statement(table, mysql), valuesOf(row));
  }
  if (!hasMethod(tx, 'query')) throw invalidField('tx', expected);
  return (row) => (tx as PgClient).query(statement(table, postgres), valuesOf(row));
}

/** Most ORMs run a query only when it is awaited or executed, so a function that returns may have inserted nothing. */
async function confirm(returned: unknown, type: string): Promise<unknown> {
  const result = await returned;
  if (['execute', 'run', 'toSQL'].some((method) => hasMethod(result, method)) || typeof result === 'function') {
    throw invalidField('tx', 'returned a query without running it; call its execute() or run(), and return the result');
  }
  // Synchronous SQLite drivers return the number of rows.
  if (!hasMethod(returned, 'then') && Number((result as { changes?: unknown } | undefined)?.changes) !== 1) {
    throw invalidField('tx', "returned no promise, so the insert may not have run; return the query's promise");
  }
  if (result === undefined) {
    warn(
      'unconfirmed-outbox',
      type,
      "enqueueIn cannot confirm the insert, because its function resolved with undefined; return the query's " +
        'result. Most ORMs never run a query that is neither awaited nor returned',
    );
  }
  return result;
}
