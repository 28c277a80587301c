// One process of a measurement: node load.mjs PRODUCT SCENARIO PORT COUNT [SETTINGS]. Prints a line of JSON.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';

const [product, scenario, port, countText, settings = '{}'] = process.argv.slice(2);
const count = Number(countText);
const warmUp = Math.floor(count / 4); // tasks for the JIT compiler
const inFlight = 1000;
const { perCall = 1000, calls = 4, concurrency = 200, pipelining = false, chainsPerCall = 1 } = JSON.parse(settings);
const rate = 100;

const clock = () => Number(process.hrtime.bigint()) / 1e6; // of the machine, in milliseconds
const sleep = (millis) => new Promise((resolve) => setTimeout(resolve, millis));

// About 256 bytes of JSON, different in each task, which cannot be compressed.
const pool = randomBytes(1 << 20).toString('base64url');
const body = (n) => ({ n, time: clock(), text: pool.slice((n * 7919) % 1_000_000, ((n * 7919) % 1_000_000) + 208) });

function* bodies() {
  for (let n = 0; n < count; n++) yield body(n);
}

async function openPenstock() {
  const { Client, Worker, Workflow } = await import('../dist/index.mjs');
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
    addChains: (n) => {
      const flow = new Workflow('chain', { queue: 'bench' });
      const first = flow.add('first', 'work', body(n));
      const second = flow.add('second', 'work', body(n), { dependsOn: [first] });
      flow.add('third', 'work', body(n), { dependsOn: [second] });
      return client.enqueueWorkflow(flow);
    },
    fanOuts: (onJoin) => {
      const worker = new Worker({ endpoint, queues: ['bench'], concurrency });
      worker.handle('child', async ({ n }) => n);
      worker.handle('join', async (_, { step }) => onJoin(await step.map('all', 'child', bodies())));
      worker.start();
      return () => client.enqueue('bench', 'join');
    },
  };
}

async function openBullmq() {
  const { FlowProducer, Queue, Worker } = await import('bullmq');
  const { Redis } = await import('ioredis');
  const connect = () =>
    new Redis({ host: '127.0.0.1', port: Number(port), maxRetriesPerRequest: null, enableAutoPipelining: pipelining });
  const queue = new Queue('bench', { connection: connect() });
  const options = { removeOnComplete: true };
  const flows = new FlowProducer({ connection: connect() });
  const job = (name, data, children) => ({ name, queueName: 'bench', data, opts: options, children });
  const chain = (n) => job('third', body(n), [job('second', body(n), [job('first', body(n))])]);
  await queue.waitUntilReady();
  return {
    add: (n) => queue.add('work', body(n), options),
    addMany: (from, size) =>
      queue.addBulk(Array.from({ length: size }, (_, i) => ({ name: 'work', data: body(from + i), opts: options }))),
    work: (handler, concurrency) => {
      const worker = new Worker('bench', async (job) => handler(job.data), { connection: connect(), concurrency });
      return () => worker.close();
    },
    addChains: (from, size) =>
      size === 1 ? flows.add(chain(from)) : flows.addBulk(Array.from({ length: size }, (_, i) => chain(from + i))),
    fanOuts: (onJoin) => {
      const handler = async (job) =>
        job.name === 'child' ? job.data.n : onJoin(Object.values(await job.getChildrenValues()));
      new Worker('bench', handler, { connection: connect(), concurrency });
      return () =>
        flows.add(
          job(
            'join',
            {},
            Array.from(bodies(), (data) => job('child', data)),
          ),
        );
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

/** Runs `count` tasks, and measures from the end of the warm-up to the last. */
async function drain(concurrency, onTask = () => undefined) {
  let done = 0;
  let first = 0;
  await new Promise((resolve) => {
    queue.work(async (data) => {
      if (done === warmUp) first = clock();
      onTask(data);
      if (++done === count) resolve();
    }, concurrency);
  });
  return clock() - first;
}

/** Returns a function that runs so many chains, from the first enqueue to the last step. */
function chainRunner() {
  let stepsLeft, finish;
  queue.work(async () => void (--stepsLeft === 0 && finish()), concurrency);
  return (chains) => {
    stepsLeft = 3 * chains;
    const add = (call) => queue.addChains(call * chainsPerCall, Math.min(chainsPerCall, chains - call * chainsPerCall));
    return Promise.all([
      new Promise((resolve) => (finish = resolve)),
      inParallel(chains / chainsPerCall, inFlight / chainsPerCall, add),
    ]);
  };
}

/** Returns a function that runs one fan-out, from the enqueue until the parent has read all results. */
function fanOutRunner() {
  let finish;
  const start = queue.fanOuts((results) => finish(results));
  return async () => {
    const [results] = await Promise.all([new Promise((resolve) => (finish = resolve)), start()]);
    assert.equal(
      results.reduce((sum, n) => sum + n, 0),
      (count * (count - 1)) / 2,
    );
  };
}

let warmUpCpu;
let repeats = 1;

if (scenario === 'chain' || scenario === 'fan-out') {
  const run = scenario === 'chain' ? chainRunner() : fanOutRunner();
  if (scenario === 'fan-out') repeats = 3;
  await run(Math.ceil(count / 10)); // warms up with a tenth of the chains, or with one fan-out
  warmUpCpu = process.cpuUsage();
  const begin = clock();
  for (let i = 0; i < repeats; i++) await run(count);
  result.perSecond = ((repeats * count) / (clock() - begin)) * 1000;
} else if (scenario === 'enqueue') {
  await inParallel(warmUp, inFlight, (n) => queue.add(n));
  warmUpCpu = process.cpuUsage();
  const begin = clock();
  await inParallel(count, inFlight, (n) => queue.add(n));
  result.perSecond = (count / (clock() - begin)) * 1000;
} else if (scenario === 'many' || scenario === 'fill') {
  const size = perCall;
  if (scenario === 'many') await inParallel(warmUp / size, calls, (n) => queue.addMany(n * size, size));
  warmUpCpu = process.cpuUsage();
  const begin = clock();
  await inParallel(count / size, calls, (n) => queue.addMany(n * size, size));
  result.perSecond = (count / (clock() - begin)) * 1000;
} else if (scenario === 'drain') {
  result.perSecond = ((count - warmUp) / (await drain(concurrency))) * 1000;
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
const { user, system } = process.cpuUsage(warmUpCpu);
result.cpuMicros = (user + system) / (repeats * count);
console.log(JSON.stringify(result));
process.exit(0);
