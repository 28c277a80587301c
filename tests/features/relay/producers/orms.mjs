// orms ORM URL: runs a recipe of the TypeScript outbox page, which orms_test.py puts in ./recipes.
import assert from 'node:assert/strict';
import { client, sendReceipt } from './recipes/tasks';

const [orm, url] = process.argv.slice(2);
const postgres = url.startsWith('postgres');

const connect = {
  async prisma() {
    const { PrismaClient } = await import('@prisma/client');
    const { PrismaPg, PrismaMariaDb } = await import(`@prisma/adapter-${postgres ? 'pg' : 'mariadb'}`);
    const adapter = postgres ? new PrismaPg({ connectionString: url }) : new PrismaMariaDb(url);
    return new PrismaClient({ adapter, transactionOptions: { maxWait: 300_000, timeout: 300_000 } });
  },
  async drizzle() {
    const { drizzle } = await import(`drizzle-orm/${postgres ? 'node-postgres' : 'mysql2'}`);
    return drizzle(url);
  },
  async knex() {
    const { default: knex } = await import('knex');
    return knex({ client: postgres ? 'pg' : 'mysql2', connection: url });
  },
  async kysely() {
    const { Kysely, MysqlDialect, PostgresDialect } = await import('kysely');
    const { Pool, createPool } = await import(postgres ? 'pg' : 'mysql2');
    const pool = postgres ? new Pool({ connectionString: url }) : createPool(url);
    return new Kysely({ dialect: new (postgres ? PostgresDialect : MysqlDialect)({ pool }) });
  },
  async typeorm() {
    const { DataSource, EntitySchema } = await import('typeorm');
    const orders = new EntitySchema({ name: 'orders', columns: { id: { type: Number, primary: true } } });
    return new DataSource({ type: postgres ? 'postgres' : 'mariadb', url, entities: [orders] }).initialize();
  },
};

const db = await connect[orm]();
const transaction = (body) => {
  if (orm === 'kysely') return db.transaction().execute(body);
  return orm === 'prisma' ? db.$transaction(body) : db.transaction(body);
};

const { placeOrder } = await import(`./recipes/${orm}.ts`);
await placeOrder(db, 42);
// The duplicate key rolls the second task back.
await assert.rejects(placeOrder(db, 42), /duplicate|unique|INSERT INTO orders/i);

const binary = { queue: 'q', type: 't', payload: Uint8Array.from({ length: 256 }, (_, i) => i), group: "é😀'\\?" };
const table = `${postgres ? 'public' : 'shop'}.penstock_outbox`;
await transaction((tx) => client.enqueueIn(tx, binary, { table }));

const bulk = Array.from({ length: 259 }, (_, payload) => ({ queue: 'bulk', type: 't', payload }));
assert.equal((await transaction((tx) => client.enqueueAllIn(tx, bulk))).length, bulk.length);

const task = sendReceipt.with({ order: 0 });
const outside = orm === 'typeorm' ? [db, db.manager, db.getRepository('orders'), db.createQueryRunner()] : [db];
for (const tx of outside) await assert.rejects(client.enqueueIn(tx, task), /outside your transaction/);

const neverRun = {
  prisma: (data) => void db.penstock_outbox.create({ data }),
  drizzle: () => void db.select(),
  knex: (row) => void db(table).insert(row),
  kysely: async (row) => db.insertInto(table).values(row),
  typeorm: async (row) => db.createQueryBuilder().insert().into(table).values(row),
};
await assert.rejects(client.enqueueIn(neverRun[orm], task), { field: 'tx' });
process.exit(0);
