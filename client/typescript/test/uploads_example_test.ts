// The example application, with a real broker and PostgreSQL.
import assert from 'node:assert/strict';
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import pg from 'pg';
import { Client } from '../src/index';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

const directory = mkdtempSync(join(tmpdir(), 'penstock-uploads-'));
const children: ChildProcess[] = [];
const limit = { timeout: 300_000 };
let broker: TestBroker;
let client: Client;
let databaseUrl: string;
let base: string;
let server: ChildProcess;
let worker: ChildProcess;
let log = '';

async function postgres(command: string): Promise<string> {
  return (await promisify(execFile)('../../tests/support/postgres', [command, directory])).stdout.trim();
}

function start(program: string): ChildProcess {
  const env = {
    ...process.env,
    PENSTOCK_ENDPOINT: broker.endpoint,
    DATABASE_URL: databaseUrl,
    HOST: '127.0.0.1',
    PORT: '0',
  };
  const child = spawn(process.execPath, [`build/uploads/${program}.mjs`], { env });
  child.stderr.on('data', (text) => (log += String(text)));
  children.push(child);
  return child;
}

async function connect(): Promise<pg.Client> {
  const connection = new pg.Client(databaseUrl).on('error', (error) => (log += `test connection: ${error.message}\n`));
  await connection.connect();
  return connection;
}

async function query(sql: string): Promise<unknown[]> {
  const connection = await connect();
  return (await connection.query(sql).finally(() => connection.end())).rows;
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  for (const deadline = Date.now() + 120_000; !(await condition()); await setTimeout(50)) {
    assert.ok(Date.now() < deadline, `timed out: ${String(condition)}\n${log}`);
  }
}

async function put(id: string, body: string): Promise<number> {
  return (await fetch(`${base}/${id}`, { method: 'PUT', headers: { 'content-type': 'text/csv' }, body })).status;
}

const upload = async (id: string) => (await (await fetch(`${base}/${id}`)).json()) as Record<string, string | null>;

/** Opens the progress stream. The returned function reads until the given text has arrived. */
async function follow(id: string): Promise<(text: string) => Promise<void>> {
  await until(async () => (await upload(id)).taskId !== null);
  const reader = (await fetch(`${base}/${id}/progress`)).body!.pipeThrough(new TextDecoderStream()).getReader();
  let events = '';
  return async (text) => {
    while (!events.includes(text))
      events += (await reader.read()).value ?? assert.fail(`no ${text} in ${events}\n${log}`);
  };
}

before(async () => {
  broker = await TestBroker.start({ options: ['--sessions.reclaim-window=2s'] });
  client = new Client({ endpoint: broker.endpoint });
  databaseUrl = await postgres('start');
  await query(readFileSync('examples/uploads/schema.sql', 'utf8'));
  await build({
    entryPoints: ['examples/uploads/src/server.ts', 'examples/uploads/src/worker.ts'],
    outdir: 'build/uploads',
    outExtension: { '.js': '.mjs' },
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    alias: { 'penstock-queue': resolve('src/index.ts') },
  });
  server = start('server');
  base = `http://127.0.0.1:${/\d+/.exec(String(await once(server.stdout!, 'data')))![0]}/uploads`;
}, limit);

after(async () => {
  for (const child of children) child.kill('SIGKILL');
  await client.close();
  await broker.close();
  await postgres('stop');
  rmSync(directory, { recursive: true });
});

test('an import survives a broker restart, a killed worker and a database restart', limit, async () => {
  assert.equal(await put('large', Array.from({ length: 2000 }, (_, i) => `sku-${i},${i + 1}\n`).join('')), 202);
  // This uncommitted row blocks the import halfway, until the database restarts.
  await (await connect()).query("BEGIN; INSERT INTO prices VALUES ('large', 1001, 'blocker', 0)");
  worker = start('worker');
  const expectEvent = await follow('large');
  await expectEvent('{"percent":50,"text":"1000 of 2000 rows"}');
  const blocked = async () => (await query('SELECT FROM pg_locks WHERE NOT granted')).length;
  await until(async () => (await blocked()) >= 1);

  await broker.stop();
  assert.equal(await put('during-outage', 'a,7'), 202);
  assert.equal((await upload('during-outage')).taskId, null);
  await broker.restart();

  worker.kill('SIGKILL');
  await once(worker, 'exit');
  worker = start('worker');
  // The killed worker's statement is still blocked too.
  await until(async () => (await blocked()) >= 2);
  await postgres('restart');

  await expectEvent('"state":"done"');
  await until(async () => (await upload('during-outage')).state === 'done');
  assert.deepEqual(await query('SELECT upload_id, count(*)::int, sum(cents)::int FROM prices GROUP BY 1 ORDER BY 1'), [
    { upload_id: 'during-outage', count: 1, sum: 7 },
    { upload_id: 'large', count: 2000, sum: 2_001_000 },
  ]);
});

test('a review survives a broker restart, and ends with an approval or after a week', limit, async () => {
  const approve = async (id: string) => (await fetch(`${base}/${id}/approval`, { method: 'POST' })).status;
  await until(async () => (await client.queues.get('uploads')).stats!.blocked === 2);
  await broker.stop();
  await broker.restart();
  assert.deepEqual([await approve('large'), await approve('unknown')], [202, 409]);
  await until(async () => (await upload('large')).review === 'approved');
  await broker.advance('7d');
  await until(async () => (await query("SELECT FROM prices WHERE upload_id = 'during-outage'")).length === 0);
  assert.equal((await upload('during-outage')).review, 'expired');
  assert.equal((await query('SELECT FROM prices')).length, 2000);
});

test('a retried upload is stored once, and an invalid file fails with its line', limit, async () => {
  assert.deepEqual([await put('bad', 'a,1\nb'), await put('bad', 'a,1\nb'), await put('bad', 'c,2')], [202, 202, 409]);
  await (
    await follow('bad')
  )('line 2: expected SKU,CENTS');
  assert.deepEqual(await query("SELECT FROM prices WHERE upload_id = 'bad'"), []);
});

test('an upload whose task is cancelled fails, and both programs stop gracefully', limit, async () => {
  await client.queues.pause('uploads', { type: 'upload.import' });
  await Promise.all([put('cancelled', 'a,1'), put('waiting', 'a,1')]);
  await follow('cancelled');
  await client.cancel((await upload('cancelled')).taskId!);
  await broker.advance('5s');
  await until(async () => (await upload('cancelled')).state === 'failed');

  const expectEvent = await follow('waiting');
  for (const child of [server, worker]) {
    child.kill('SIGTERM');
    assert.deepEqual(await once(child, 'exit'), [0, null], log);
  }
  await expectEvent('"state":"pending"');
});

test('the example raises no warning, and enqueueIn needs a transaction', limit, async (t) => {
  assert.doesNotMatch(log, /\[warning /);
  const connection = await connect();
  t.after(() => connection.end());
  await connection.query(
    'BEGIN; CREATE TABLE penstock_outbox (uid text, queue text, type text, payload bytea, options text)',
  );
  const olderPg = { query: connection.query.bind(connection), escapeIdentifier: String };
  for (const tx of [connection, olderPg]) await client.enqueueIn(tx, { queue: 'q', type: 't' });
  await connection.query('COMMIT');
  for (const tx of [connection, olderPg]) {
    await assert.rejects(client.enqueueIn(tx, { queue: 'q', type: 't' }), /no open transaction/);
  }
  assert.equal((await connection.query('SELECT FROM penstock_outbox')).rowCount, 2);
});
