// node node_load.cjs penstock|bullmq produce|work PORT: a producer or a worker (../README.md).
const { randomBytes } = require('node:crypto');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');

const [system, role, port] = process.argv.slice(2);
const payloadBytes = 256;
const records = [];
const nowMicros = () => Number(process.hrtime.bigint() / 1000n);
const respond = (line) => process.stdout.write(`${line}\n`);

async function produce(enqueue) {
  const padding = randomBytes(1 << 18).toString('base64url');
  respond('ready');
  for await (const line of createInterface(process.stdin)) {
    const [first, duration, interval] = line.split(' ').map(Number);
    const start = nowMicros();
    let count = 0;
    do {
      const wait = interval && start + count * interval - nowMicros();
      if (wait > 0) await sleep(wait / 1000);
      const header = `${first + count} ${nowMicros()}|`;
      const offset = Math.floor(Math.random() * (padding.length - payloadBytes));
      await enqueue(header + padding.slice(offset, offset + payloadBytes - header.length));
      count++;
    } while (nowMicros() < start + duration);
    respond(count);
  }
}

async function record({ payload }) {
  records.push(`${payload.slice(0, payload.indexOf('|'))} ${nowMicros()}`);
}

async function serve() {
  respond('ready');
  for await (const line of createInterface(process.stdin)) {
    respond(line === 'count' ? records.length : records.splice(0).join(' '));
  }
}

function runPenstock() {
  const { Client, Worker } = require('penstock-queue');
  const endpoint = `127.0.0.1:${port}`;
  if (role === 'produce') {
    const client = new Client({ endpoint });
    return produce((payload) => client.enqueue('bench', 'work', { payload }));
  }
  const worker = new Worker({ endpoint, queues: ['bench'], concurrency: 1, prefetch: 0 });
  worker.handle('work', record);
  worker.start();
  return serve();
}

function runBullmq() {
  const { Queue, Worker } = require('bullmq');
  const connection = { host: '127.0.0.1', port: Number(port) };
  if (role === 'produce') {
    const queue = new Queue('bench', { connection });
    return produce((payload) => queue.add('work', { payload }, { removeOnComplete: true }));
  }
  new Worker('bench', (job) => record(job.data), { connection, concurrency: 1 });
  return serve();
}

(system === 'penstock' ? runPenstock() : runBullmq()).then(() => process.exit(0));
