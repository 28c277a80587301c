// producer DRIVER URL: rolls one task back, commits another, and prints its uid.
import { Client } from '../../../../client/typescript/src/index';

const payload = Uint8Array.from({ length: 256 }, (_, i) => i);
const task = { queue: 'q', type: 't', payload, group: "é😀'\\", headers: { note: '\0' }, priority: 0 };

async function main(driver, url) {
  const client = new Client();
  const { Pool, createPool } = (await import(driver)).default;
  const pool = driver === 'pg' ? new Pool({ connectionString: url }) : createPool(url);
  const tx = await (driver === 'pg' ? pool.connect() : pool.getConnection());
  let uid;
  for (const end of ['ROLLBACK', 'COMMIT']) {
    await tx.query('BEGIN');
    uid = await client.enqueueIn(tx, task);
    await tx.query(end);
  }
  console.log(uid);
  tx.release();
  await pool.end();
  await client.close();
}

void main(...process.argv.slice(2));
