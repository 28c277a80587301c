// One process of a measurement: node load.mjs PRODUCT SCENARIO PORT COUNT [SETTINGS]. Prints a line of JSON.
import { randomBytes } from 'node:crypto';

const [product, scenario, port, countText, settings = '{}'] = process.argv.slice(2);
const count = Number(countText);
const inFlight = 1000;
const { perCall = 1000, calls = 4, concurrency = 200, pipelining = false } = JSON.parse(settings);
const rate = 100;

const clock = () => Number(process.hrtime.bigint()) / 1e6; // of the machine, in milliseconds
const sleep = (millis) => new Promise((resolve) => setTimeout(resolve, millis));

// About 256 bytes of JSON, different in each task, which cannot be compressed.
const pool = randomBytes(1 << 20).toString('base64url');
const body = (n) => ({ n, time: clock(), text: pool.slice((n * 7919) % 1_000_000, ((n * 7919) % 1_000_000) + 208) });

async function openPenstock() {
  const { Client, Worker } = await import('../dist/index.mjs');
  const endpoint = `127.0.0.1:${port}`;
  const client = new Client({ endpoint });
  return {
    add: (n) => client.enqueue('bench', 'work', body(n)),
    addMany: (from, size) =>
      client.enqueueMany(
        Array.from({ length: size }, (_, i) => ({ queue: 'bench', type: 'work', payload: body(from + i) })),
      ),
    work: (handler, concurrency) => {
      const worker = new Worker({ endpoint, queues: ['bench'], concurrency });
      worker.handle('work', handler);
      worker.start();
      return () => worker.stop();
    },
  };
}

async function openBullmq() {
  const { Queue, Worker } = await import('bullmq');
  const { Redis } = await import('ioredis');
  const connect = () =>
    new Redis({ host: '127.0.0.1', port: Number(port), maxRetriesPerRequest: null, enableAutoPipelining: pipelining });
  const queue = new Queue('bench', { connection: connect() });
  const options = { removeOnComplete: true };
  await queue.waitUntilReady();
  return {
    add: (n) => queue.add('work', body(n), options),
    addMany: (from, size) =>
      queue.addBulk(Array.from({ length: size }, (_, i) => ({ name: 'work', data: body(from + i), opts: options }))),
    work: (handler, concurrency) => {
      const worker = new Worker('bench', async (job) => handler(job.data), { connection: connect(), concurrency });
      return () => worker.close();
    },
  };
}

/** Calls `call` for 0 to `calls`, so many at a time. */
async function inParallel(calls, width, call) {
  let next = 0;
  const lane = async () => {
    while (next < calls) await call(next++);
  };
  await Promise.all(Array.from({ length: width }, lane));
}

const queue = await (product === 'penstock' ? openPenstock() : openBullmq());
const result = {};

/** Runs `count` tasks, and measures from the first to the last. */
async function drain(concurrency, onTask = () => undefined) {
  let done = 0;
  let first = 0;
  await new Promise((resolve) => {
    queue.work(async (data) => {
      if (done === 0) first = clock();
      onTask(data);
      if (++done === count) resolve();
    }, concurrency);
  });
  return clock() - first;
}

if (scenario === 'enqueue') {
  await inParallel(inFlight, inFlight, (n) => queue.add(n)); // warm
  const begin = clock();
  await inParallel(count, inFlight, (n) => queue.add(n));
  result.perSecond = (count / (clock() - begin)) * 1000;
} else if (scenario === 'many' || scenario === 'fill') {
  const size = perCall;
  if (scenario === 'many') await queue.addMany(0, size);
  const begin = clock();
  await inParallel(count / size, calls, (n) => queue.addMany(n * size, size));
  result.perSecond = (count / (clock() - begin)) * 1000;
} else if (scenario === 'drain') {
  result.perSecond = (count / (await drain(concurrency))) * 1000;
} else if (scenario === 'latency') {
  const waits = [];
  await drain(10, ({ time }) => waits.push(clock() - time));
  waits.splice(0, count / 11); // until all is warm
  waits.sort((a, b) => a - b);
  result.p50 = waits[Math.floor(waits.length * 0.5)];
  result.p99 = waits[Math.floor(waits.length * 0.99)];
} else if (scenario === 'pace') {
  await sleep(500);
  const begin = clock();
  for (let n = 0; n < count; n++) {
    const wait = begin + (n * 1000) / rate - clock();
    if (wait > 0) await sleep(wait);
    await queue.add(n);
  }
}
// What a busy machine changes least.
const { user, system } = process.cpuUsage();
result.cpuMicros = (user + system) / count;
console.log(JSON.stringify(result));
process.exit(0);
