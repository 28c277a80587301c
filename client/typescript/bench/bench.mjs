// Compares this library with BullMQ on Redis, with appendfsync always and everysec: node bench/bench.mjs [SCENARIO...]
//
// Build the library, run `npm install` in this folder, and have redis-server in PATH and Penstock's programs in
// PENSTOCK_BIN. Each round starts both servers anew, with their data in the folder for temporary files, which has to be
// on a disk. JSON_FILE names a file for every round's figures.
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const here = import.meta.dirname;
const bin = process.env.PENSTOCK_BIN ?? join(here, '../../../build/release/bin');
const rounds = Number(process.env.ROUNDS ?? 3);
const scale = Number(process.env.SCALE ?? 1); // of the numbers of tasks: 0.1 to try it out
const counts = {
  enqueue: [100_000, 20_000],
  many: [200_000, 20_000],
  drain: [100_000, 16_000],
  latency: [550, 550],
  chain: [50_000, 5000], // workflows of 3 steps
  'fan-out': [10_000, 10_000], // children of one workflow
};
// Settings of BullMQ, of which the first round finds the best. Penstock has the defaults of load.mjs.
const variants = {
  enqueue: [{ pipelining: false }, { pipelining: true }],
  many: [
    { perCall: 100, calls: 32 },
    { perCall: 1000, calls: 4 },
  ],
  drain: [{ concurrency: 100 }, { concurrency: 500 }, { concurrency: 500, pipelining: true }],
  latency: [{}],
  chain: [{ concurrency: 100 }, { concurrency: 500, pipelining: true }, { concurrency: 500, chainsPerCall: 100 }],
  'fan-out': [{ concurrency: 100 }, { concurrency: 500 }, { concurrency: 500, pipelining: true }],
};
const appendfsync = { bullmq: 'always', 'bullmq-everysec': 'everysec' };
const products = ['penstock', ...Object.keys(appendfsync)];
const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(counts);

const freePort = () =>
  new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address();
      server.close(() => resolve(port));
    });
  });

async function listening(port) {
  while (true) {
    const open = await new Promise((resolve) => {
      const socket = connect(port, '127.0.0.1', () => resolve(true)).on('error', () => resolve(false));
      socket.on('close', () => socket.destroy()).on('connect', () => socket.end());
    });
    if (open) return;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

async function withServer(product, work) {
  const folder = mkdtempSync(join(tmpdir(), 'penstock-bench-'));
  const port = await freePort();
  const [program, options] =
    product === 'penstock'
      ? [
          join(bin, 'penstock-broker'),
          ['--data-dir', join(folder, 'data'), '--grpc.address', `127.0.0.1:${port}`, '--http.address', ''],
        ]
      : [
          'redis-server',
          [
            '--port',
            port,
            '--bind',
            '127.0.0.1',
            '--dir',
            folder,
            '--save',
            '',
            '--appendonly',
            'yes',
            '--appendfsync',
            appendfsync[product],
            '--auto-aof-rewrite-percentage',
            0,
          ],
        ];
  const server = spawn(program, options.map(String), { stdio: 'ignore' });
  try {
    await listening(port);
    return await work(port);
  } finally {
    const ended = new Promise((resolve) => server.on('exit', resolve));
    server.kill('SIGKILL');
    await ended;
    rmSync(folder, { recursive: true, force: true });
  }
}

const load = async (...options) => {
  const { stdout } = await run(process.execPath, [join(here, 'load.mjs'), ...options.map(String)]);
  return JSON.parse(stdout);
};

function measure(product, scenario, settings = {}) {
  const count = Math.round(scale * counts[scenario][product === 'penstock' ? 0 : 1]);
  return withServer(product, async (port) => {
    if (scenario === 'drain') await load(product, 'fill', port, count);
    const paced = scenario === 'latency' ? load(product, 'pace', port, count) : undefined;
    const result = await load(product, scenario, port, count, JSON.stringify(settings));
    await paced;
    return result;
  });
}

const median = (values) => values.sort((a, b) => a - b)[Math.floor(values.length / 2)];

async function bestVariant(product, scenario) {
  const tried = [];
  for (const settings of variants[scenario]) tried.push([settings, await measure(product, scenario, settings)]);
  return tried.sort(([, a], [, b]) => b.perSecond - a.perSecond)[0];
}

const systems = Object.fromEntries(products.map((product) => [product, Array.from({ length: rounds }, () => ({}))]));
const chosen = {};

for (const scenario of wanted) {
  const best = (chosen[scenario] = {});
  let result;
  for (let round = 0; round < rounds; round++) {
    for (const product of round % 2 ? products.toReversed() : products) {
      if (round === 0 && product !== 'penstock') [best[product], result] = await bestVariant(product, scenario);
      else result = await measure(product, scenario, best[product]);
      for (const [figure, value] of Object.entries(result)) systems[product][round][`${scenario} ${figure}`] = value;
    }
  }
  console.log(`${scenario}: BullMQ is fastest with ${JSON.stringify(best)}`);
  for (const figure of Object.keys(result)) {
    const key = `${scenario} ${figure}`;
    const show = (product) => `${product} ${median(systems[product].map((one) => one[key])).toFixed(2)}`;
    console.log(`${key}: ${products.map(show).join(', ')}`);
  }
}
if (process.env.JSON_FILE) writeFileSync(process.env.JSON_FILE, JSON.stringify({ systems, variants: chosen }));
