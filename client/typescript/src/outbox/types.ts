/** The values for the outbox columns of the same names. */
export interface OutboxRow {
  uid: string;
  queue: string;
  type: string;
  /** A Buffer that is not in shared memory, as the types of Prisma require. */
  payload: ReturnType<typeof Buffer.alloc>;
  options: string;
}

/**
 * What has the open transaction: a client of `pg`, a connection of `mysql2/promise`, the transaction of an ORM, or a
 * function that inserts the row with any other driver and returns the query's promise.
 */
export type Transaction = PgClient | MysqlConnection | OrmTransaction | ((row: OutboxRow) => unknown);

/** A transaction of Prisma, Drizzle, Knex or Kysely. Those of TypeORM match `PgClient`, with any database. */
export type OrmTransaction =
  | { $executeRawUnsafe: unknown }
  | { $with: unknown; rollback: unknown }
  | { batchInsert: unknown; commit: unknown }
  | { insertInto: unknown; isTransaction: boolean };

export interface PgClient {
  query(sql: string, values: (string | Buffer)[]): Promise<unknown>;
}

export interface MysqlConnection {
  beginTransaction(): Promise<unknown>;
  execute(sql: string, values: (string | Buffer)[]): Promise<unknown>;
}

export interface OutboxOptions {
  /** `NAME` or `SCHEMA.NAME`. Default: `penstock_outbox`. */
  table?: string;
}
