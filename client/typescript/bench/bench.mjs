// Compares this library with BullMQ on Redis, both with fsync before an answer: node bench/bench.mjs [SCENARIO...]
//
// Build the library, run `npm install` in this folder, and have redis-server in PATH and Penstock's programs in
// PENSTOCK_BIN. Each round starts both servers anew, with their data in the folder for temporary files, which has to be
// on a disk.
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const run = promisify(execFile);
const here = dirname(fileURLToPath(import.meta.url));
const bin = process.env.PENSTOCK_BIN ?? join(here, '../../../build/release/bin');
const rounds = Number(process.env.ROUNDS ?? 3);
const scale = Number(process.env.SCALE ?? 1); // of the numbers of tasks: 0.1 to try it out
const counts = {
  enqueue: [200_000, 30_000],
  many: [400_000, 30_000],
  drain: [200_000, 20_000],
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
            'always',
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

for (const scenario of wanted) {
  const tried = [];
  for (const settings of variants[scenario])
    tried.push({ settings, result: await measure('bullmq', scenario, settings) });
  const [best] = tried.sort((a, b) => b.result.perSecond - a.result.perSecond);
  if (tried.length > 1) console.log(`${scenario}: BullMQ is fastest with ${JSON.stringify(best.settings)}`);
  const results = { penstock: [await measure('penstock', scenario)], bullmq: [best.result] };
  for (let round = 1; round < rounds; round++) {
    results.bullmq.push(await measure('bullmq', scenario, best.settings));
    results.penstock.push(await measure('penstock', scenario));
  }
  for (const figure of Object.keys(results.penstock[0])) {
    const [ours, theirs] = ['penstock', 'bullmq'].map((product) => median(results[product].map((one) => one[figure])));
    const unit =
      { perSecond: ' a second', cpuMicros: ` µs of CPU a ${scenario === 'chain' ? 'chain' : 'task'}` }[figure] ??
      ` ms ${figure}`;
    const show = (value) => value.toLocaleString('en', { maximumFractionDigits: figure === 'perSecond' ? 0 : 2 });
    const ratio = (ours / theirs).toFixed(2);
    console.log(`${scenario}: Penstock ${show(ours)}, BullMQ ${show(theirs)}${unit}: ${ratio} x`);
  }
}
