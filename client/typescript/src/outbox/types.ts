/** The values for the outbox columns of the same names. */
export interface OutboxRow {
  uid: string;
  queue: string;
  type: string;
  payload: Buffer;
  options: string;
}

/**
 * What has the open transaction: a client of `pg`, a connection of `mysql2/promise`, or a function that inserts the row
 * with any other driver.
 */
export type Transaction = PgClient | MysqlConnection | ((row: OutboxRow) => unknown);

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
