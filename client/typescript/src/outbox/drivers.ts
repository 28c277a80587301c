// Inserts outbox rows through the application's database driver, without depending on any.
import { invalidField, shown } from '../errors';
import { checkOptions } from '../options';
import { hasMethod, ormInserter, type Insert } from './orms';
import { mysql, postgres, quoted, statement, statementsOf, valuesOf } from './statement';
import type { MysqlConnection, OutboxOptions, OutboxRow, PgClient, Transaction } from './types';

const tableName = /^([A-Za-z_]\w{0,62}\.)?[A-Za-z_]\w{0,55}$/;
const expected =
  'must be a client of pg, a connection of mysql2/promise, a transaction of Prisma, Drizzle, Knex, Kysely or TypeORM, ' +
  'or a function that inserts the row';
/** SERVER_STATUS_IN_TRANS and SERVER_STATUS_AUTOCOMMIT of the MySQL protocol. */
const inTransaction = 1;
const autocommit = 2;
const noActiveSqlTransaction = '25P01';

/** Validates `tx`, and returns a function that inserts any number of rows in order. */
export function inserterFor(tx: Transaction, options: OutboxOptions): (rows: readonly OutboxRow[]) => Promise<void> {
  const insert = statementRunner(tx, options);
  return async (rows) => {
    for (const batch of statementsOf(rows)) await insert(batch);
  };
}

function statementRunner(tx: Transaction, options: OutboxOptions): Insert {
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
  return typeof tx === 'function' ? functionInserter(tx, options) : driverInserter(tx, table);
}

function functionInserter(insert: (row: OutboxRow) => unknown, { table }: OutboxOptions): Insert {
  // A transaction of Postgres.js is a function, but calling it inserts nothing.
  if ('raw' in insert || 'unsafe' in insert) throw invalidField('tx', expected);
  if (table !== undefined) throw invalidField('table', 'does not apply to a function; name the table there');
  return async (rows) => {
    for (const row of rows) await confirm(insert(row), 1);
  };
}

function driverInserter(tx: object, table: string): Insert {
  if (['totalCount', 'getConnection', '$pool'].some((property) => property in tx)) {
    throw invalidField('tx', "a pool would insert outside your transaction; pass the transaction's connection");
  }
  if (hasMethod(tx, 'beginTransaction')) {
    // A callback API would not report a failed insert.
    if ('promise' in tx || !hasMethod(tx, 'execute')) throw invalidField('tx', expected);
    const connection = tx as MysqlConnection;
    return async (rows) => {
      if (await mysqlAutocommits(connection)) throw noTransaction('connection.beginTransaction()');
      await confirm(connection.execute(statement(table, mysql, rows), valuesOf(rows)), rows.length);
    };
  }
  if (!hasMethod(tx, 'query')) throw invalidField('tx', expected);
  const client = tx as PgClient;
  return async (rows) => {
    if (await pgAutocommits(client, table)) throw noTransaction("client.query('BEGIN')");
    await confirm(client.query(statement(table, postgres, rows), valuesOf(rows)), rows.length);
  };
}

function noTransaction(begin: string): Error {
  return invalidField('tx', `has no open transaction, so no rollback could remove the task; first await ${begin}`);
}

async function mysqlAutocommits(connection: MysqlConnection): Promise<boolean> {
  const result = (await connection.execute('DO 0', [])) as { serverStatus?: number }[] | undefined;
  return ((result?.[0]?.serverStatus ?? 0) & (inTransaction | autocommit)) === autocommit;
}

/** Other drivers than pg cannot tell. */
async function pgAutocommits(client: PgClient & { getTransactionStatus?(): unknown }, table: string): Promise<boolean> {
  if (client.getTransactionStatus !== undefined) return client.getTransactionStatus() === 'I';
  if (!hasMethod(client, 'escapeIdentifier')) return false;
  try {
    // For older versions of pg. The insert takes the same lock, but this statement needs a transaction.
    await client.query(`LOCK TABLE ${quoted(table, postgres)} IN ROW EXCLUSIVE MODE`, []);
    return false;
  } catch (error) {
    if ((error as { code?: unknown }).code === noActiveSqlTransaction) return true;
    throw error;
  }
}

/** Most ORMs run a query only when it is awaited or executed, so a function that returns may have inserted nothing. */
async function confirm(returned: unknown, rows: number): Promise<void> {
  const result = await returned;
  if (['execute', 'run', 'toSQL'].some((method) => hasMethod(result, method)) || typeof result === 'function') {
    throw invalidField('tx', 'returned a query without running it; call its execute() or run(), and return the result');
  }
  // Synchronous SQLite drivers return the number of rows.
  if (!hasMethod(returned, 'then') && Number((result as { changes?: unknown } | undefined)?.changes) !== rows) {
    throw invalidField('tx', "returned no promise, so the insert may not have run; return the query's promise");
  }
  if (result === undefined) {
    throw invalidField(
      'tx',
      "resolved with undefined, so the insert may not have run; return the query's result, as in (row) => db.insert(row)",
    );
  }
}
