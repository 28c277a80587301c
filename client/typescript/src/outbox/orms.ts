// Adapters for the transactions of ORMs and query builders, which are recognized by their methods.
import { invalidField } from '../errors';
import { mysql, postgres, statement, valuesOf, type Syntax } from './statement';
import type { OutboxRow } from './types';

/** Runs one statement. */
export type Insert = (rows: OutboxRow[]) => unknown;

interface Prisma {
  _activeProvider?: string;
  $executeRawUnsafe(sql: string, ...values: unknown[]): unknown;
}

type Drizzle = { resultKind?: string } & ({ execute(query: object): unknown } | { run(query: object): unknown });

interface Knex {
  isTransaction?: boolean;
  table(name: string): { insert(rows: OutboxRow[]): unknown };
}

interface Kysely {
  isTransaction: boolean;
  insertInto(table: string): { values(rows: OutboxRow[]): { execute(): unknown } };
}

interface TypeOrmManager {
  queryRunner?: { isTransactionActive: boolean };
  connection: { driver: { escape(name: string): string; createParameter(name: string, index: number): string } };
  query(sql: string, values: unknown[]): unknown;
}

export function hasMethod(target: unknown, name: string): boolean {
  return typeof (target as Record<string, unknown> | null | undefined)?.[name] === 'function';
}

/** Returns undefined if `tx` belongs to no supported ORM. */
export function ormInserter(tx: object, table: string): Insert | undefined {
  if (hasMethod(tx, '$executeRawUnsafe')) return prisma(tx as Prisma, table);
  if (hasMethod(tx, '$with')) return drizzle(tx as Drizzle, table);
  if (hasMethod(tx, 'batchInsert')) return knex(tx as Knex, table);
  if (hasMethod(tx, 'insertInto')) return kysely(tx as Kysely, table);
  // A DataSource, QueryRunner or Repository has an EntityManager.
  const manager = 'manager' in tx ? tx.manager : tx;
  return hasMethod(manager, 'getTreeRepository') ? typeOrm(manager as TypeOrmManager, table) : undefined;
}

function requireTransaction(isTransaction: boolean | undefined, orm: string, method: string): void {
  if (isTransaction) return;
  throw invalidField('tx', `this ${orm} object would insert outside your transaction; pass the one from ${method}`);
}

function prisma(tx: Prisma, table: string): Insert {
  requireTransaction(!hasMethod(tx, '$connect'), 'Prisma', '$transaction(async (tx) => ...)');
  const syntax = tx._activeProvider === 'mysql' || tx._activeProvider === 'sqlite' ? mysql : postgres;
  return (rows) => tx.$executeRawUnsafe(statement(table, syntax, rows), ...valuesOf(rows));
}

function drizzle(tx: Drizzle, table: string): Insert {
  requireTransaction(hasMethod(tx, 'rollback'), 'Drizzle', 'transaction()');
  if (tx.resultKind === 'sync') {
    throw invalidField('tx', 'a synchronous transaction cannot await the insert; use an asynchronous SQLite driver');
  }
  return (rows) => {
    const toQuery = (syntax: Syntax): object => ({ sql: statement(table, syntax, rows), params: valuesOf(rows) });
    const query = { getSQL: (): object => ({ toQuery }) };
    return 'execute' in tx ? tx.execute(query) : tx.run(query);
  };
}

function knex(tx: Knex, table: string): Insert {
  requireTransaction(tx.isTransaction, 'Knex', 'transaction()');
  return (rows) => tx.table(table).insert(rows);
}

function kysely(tx: Kysely, table: string): Insert {
  requireTransaction(tx.isTransaction, 'Kysely', 'transaction().execute()');
  return (rows) => tx.insertInto(table).values(rows).execute();
}

function typeOrm(manager: TypeOrmManager, table: string): Insert {
  requireTransaction(manager.queryRunner?.isTransactionActive, 'TypeORM', 'transaction()');
  const { driver } = manager.connection;
  const syntax: Syntax = {
    escapeName: (name) => driver.escape(name),
    escapeParam: (index) => driver.createParameter('', index),
  };
  return (rows) => manager.query(statement(table, syntax, rows), valuesOf(rows));
}
