// Real brokers and workers, on ports that the system chooses and in a folder of their own.
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:http2';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import protobuf from 'protobufjs';
import { stateOf, type State } from '../../src/api/values';
import type { Calls, TaskSpec } from '../../src/gen/api';

/** No test depends on this time. It only ends one that hangs. */
export const hangMs = 120_000;

export const bin = resolve(process.env.PENSTOCK_BIN ?? '../../build/dev/bin');
const run = promisify(execFile);
// Nothing that the caller has set for Penstock may lead a test to another broker.
export const environment = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^PENSTOCK_|_proxy$/i.test(name)),
);

const children = new Set<ChildProcess>();
process.on('exit', () => children.forEach((child) => child.kill('SIGKILL')));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

/** Asks until the answer is truthy. */
export async function until<T>(what: string, ask: () => Promise<T> | T): Promise<NonNullable<T>> {
  for (const end = performance.now() + hangMs; performance.now() < end; await setTimeout(25)) {
    const answer = await ask();
    if (answer) return answer;
  }
  throw new Error(`waited in vain for ${what}`);
}

async function end(child: ChildProcess): Promise<void> {
  if (children.has(child)) await Promise.all([once(child, 'exit'), child.kill('SIGKILL')]);
}

export interface Setup {
  options?: string[];
  /** Lines of the access file's `rules`. The test's own calls are those of "root", who may do all. */
  rules?: string[];
}

export class Broker {
  readonly folder = mkdtempSync(join(tmpdir(), 'penstock-dashboard-'));
  url = '';
  /** With the option --http.address. */
  metricsUrl = '';
  process!: ChildProcess;
  endpoint = '';
  private output = '';
  private sqsPort: string | undefined;
  rootToken = '';
  readonly accessFile = join(this.folder, 'access.yaml');
  private readonly workers: ChildProcess[] = [];
  private readonly options: string[];

  constructor({ options = [], rules }: Setup = {}) {
    const page = process.env.PENSTOCK_DASHBOARD_DIR;
    this.options = [...options, ...(page ? ['--web.dashboard-dir', resolve(page)] : [])];
    if (!rules) return;
    const all = ['{who: [root], queues: ["*"], rights: [all]}', ...rules];
    writeFileSync(this.accessFile, `rules:\n${all.map((rule) => `  - ${rule}\n`).join('')}`, { mode: 0o600 });
    this.rootToken = this.token('root');
    this.options.push('--access.file', this.accessFile);
  }

  /** Before `start`, so that the broker knows the token from the beginning. */
  token(who: string): string {
    const words = ['access', 'token', 'create', who, '--file', this.accessFile];
    return execFileSync(join(bin, 'penstock'), words, { env: environment, encoding: 'utf8', stdio: 'pipe' }).trim();
  }

  private spawn(program: string, words: string[], env: NodeJS.ProcessEnv): ChildProcess {
    const child = spawn(resolve(bin, program), words, { cwd: this.folder, env, stdio: ['ignore', 'pipe', 'pipe'] });
    child.stdout.resume();
    children.add(child);
    child.on('exit', () => children.delete(child));
    return child;
  }

  async start(...more: string[]): Promise<this> {
    const fixed = '--data-dir data --grpc.address 127.0.0.1:0 --web.address 127.0.0.1:0 --disk.watermark 0'.split(' ');
    this.process = this.spawn(
      'penstock-broker',
      [...fixed, '--http.address', '', ...this.options, ...more],
      environment,
    );
    let log = '';
    this.process.stderr!.on('data', (chunk) => (log += chunk));
    this.process.stdout!.on('data', (chunk) => (this.output += chunk));
    const [, grpc, http, web, sqs] = await until('the broker', () => {
      if (!children.has(this.process)) throw new Error(`the broker has ended: ${log}`);
      return /ready grpc=(\d+) http=(\d+) web=(\d+) (?:\S+ sqs=(\d+))?/.exec(log);
    });
    this.endpoint = `127.0.0.1:${grpc}`;
    this.url = `http://127.0.0.1:${web}/`;
    this.metricsUrl = `http://127.0.0.1:${http}/metrics`;
    this.sqsPort = sqs;
    return this;
  }

  /** Advances the clock of a broker that runs with --dev. DevService is available only over gRPC. */
  async advance(seconds: number): Promise<void> {
    const [, address] = await until('DevService', () => /PENSTOCK_DEV_ENDPOINT=(\S+)\n/.exec(this.output));
    // AdvanceClockRequest{by: {seconds}}
    const message = protobuf.Writer.create().uint32(10).fork().uint32(8).int64(seconds).ldelim().finish();
    const session = connect(`http://${address}`);
    const call = session.request({
      ':method': 'POST',
      ':path': '/penstock.v1.DevService/AdvanceClock',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    call.end(Buffer.from([0, 0, 0, 0, message.length, ...message]));
    const [trailers] = (await once(call.resume(), 'trailers', { signal: AbortSignal.timeout(hangMs) })) as [object];
    session.close();
    assert.partialDeepStrictEqual(trailers, { 'grpc-status': '0' });
  }

  kill(): Promise<void> {
    return end(this.process);
  }

  async close(): Promise<void> {
    await Promise.all([...this.workers, this.process].map(end));
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 });
  }

  private get clientEnvironment(): NodeJS.ProcessEnv {
    const token = this.rootToken ? { PENSTOCK_TOKEN: this.rootToken } : {};
    return { ...environment, PENSTOCK_ENDPOINT: this.endpoint, ...token };
  }

  async call<M extends keyof Calls>(method: M, request: Calls[M]['request']): Promise<Calls[M]['response']> {
    const token: Record<string, string> = this.rootToken ? { Authorization: `Bearer ${this.rootToken}` } : {};
    const response = await fetch(`${this.url}penstock.v1.${method}`, {
      method: 'POST',
      // A kept connection could be closed as idle just when it is used again.
      headers: { 'Content-Type': 'application/json', Connection: 'close', ...token },
      body: JSON.stringify(request),
    });
    if (!response.ok) throw new Error(`${method}: ${await response.text()}`);
    return (await response.json()) as Calls[M]['response'];
  }

  async sqs(action: string, request: object): Promise<Record<string, string>> {
    if (!this.sqsPort) throw new Error('the broker was started without --sqs.address');
    const response = await fetch(`http://127.0.0.1:${this.sqsPort}/`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/x-amz-json-1.0', 'X-Amz-Target': `AmazonSQS.${action}` },
      body: JSON.stringify(request),
    });
    if (!response.ok) throw new Error(`${action}: ${await response.text()}`);
    return (await response.json()) as Record<string, string>;
  }

  /** Gives a line to bash, as a person would who pastes it and answers its question. Returns what it prints. */
  async paste(line: string): Promise<string> {
    const asks = /^penstock (queue|bulk|backup|source) (delete|purge|cancel|rerun|move|reset) /.test(line);
    const words = asks ? '"$1" "$2" --yes "${@:3}"' : '"$@"';
    const script = `penstock() { "$PROGRAM" ${words}; }\n${line}`;
    const env = { ...this.clientEnvironment, PROGRAM: join(bin, 'penstock'), PENSTOCK_TIMEOUT: `${hangMs}ms` };
    return (await run('bash', ['--norc', '-c', script], { env, cwd: this.folder })).stdout;
  }

  /** Starts a worker whose handlers are shell scripts, by type. */
  async worker(
    name: string,
    queues: string[],
    scripts: Record<string, string>,
    concurrency = 4,
  ): Promise<ChildProcess> {
    const handlers = Object.entries(scripts).map(([type, script]) => ({ type, command: ['sh', '-c', script] }));
    const file = join(this.folder, `worker-${this.workers.length}.yaml`);
    writeFileSync(file, JSON.stringify({ name, broker: this.endpoint, queues, concurrency, lease: '5m', handlers }));
    const worker = this.spawn('penstock-worker', ['--config', file], {
      ...this.clientEnvironment,
      TMPDIR: this.folder,
    });
    let log = '';
    worker.stderr!.on('data', (chunk) => (log += chunk));
    this.workers.push(worker);
    await until(`the worker ${name}`, async () => {
      if (!children.has(worker)) throw new Error(`the worker has ended: ${log}`);
      return (await this.call('AdminService/ListWorkers', {})).workers?.some(({ pid }) => pid === worker.pid);
    });
    return worker;
  }

  /** Starts a Node.js program that connects to this broker. */
  node(file: string, ...words: string[]): ChildProcess {
    const child = this.spawn(process.execPath, [file, ...words], this.clientEnvironment);
    child.stderr!.pipe(process.stderr);
    this.workers.push(child);
    return child;
  }

  /** A line of shell that waits until the test calls `open`. */
  gate(name: string): { wait: string; open: () => void } {
    const file = join(this.folder, name);
    return { wait: `until [ -e '${file}' ]; do sleep 0.2; done`, open: () => writeFileSync(file, '') };
  }

  async enqueue(task: TaskSpec): Promise<string> {
    return (await this.call('TaskService/Enqueue', { task })).result!.taskId!;
  }

  async enqueueMany(count: number, task: (at: number) => TaskSpec): Promise<string[]> {
    const tasks = Array.from({ length: count }, (_, at) => task(at));
    return (await this.call('TaskService/EnqueueMany', { tasks })).results!.map(({ taskId }) => taskId!);
  }

  async task(taskId: string) {
    return (await this.call('TaskService/GetTask', { taskId, includePayload: true })).task!;
  }

  async reaches(state: State, ...ids: string[]): Promise<void> {
    for (const id of ids)
      await until(`${id} to be ${state}`, async () => stateOf((await this.task(id)).state) === state);
  }

  async queue(name: string) {
    return (await this.call('AdminService/GetQueue', { name })).queue!;
  }

  /** Waits until a queue has so many tasks in these states. */
  async has(
    name: string,
    counts: Partial<
      Record<'available' | 'running' | 'dead' | 'completedTotal' | 'cancelledTotal' | 'scheduled', number>
    >,
  ) {
    await until(`${name} to have ${JSON.stringify(counts)}`, async () => {
      const { stats = {} } = await this.queue(name);
      return Object.entries(counts).every(
        ([field, count]) => Number(stats[field as keyof typeof counts] ?? 0) === count,
      );
    });
  }
}
