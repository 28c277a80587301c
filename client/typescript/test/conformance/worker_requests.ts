// What the kit asks a worker and its handlers to do.
import { AsyncLocalStorage } from 'node:async_hooks';
import { decodeMessage, encodeMessage } from '../../src/generic/messages';
import {
  PenstockError,
  Raw,
  RejectError,
  RetryError,
  Snooze,
  TaskCancelled,
  Worker,
  type Codec,
  type TaskContext,
  type TaskFile,
} from '../../src/index';
import { Reader, Writer } from '../../src/wire';
import { newTask } from './client_requests';
import { readAll, sourceOf } from './files';
import { errorToKit, fromKit, tlsOption, tokenOption, toKit, type Json } from './json';
import { runSteps } from './workflows';

type Send = (message: Json) => void;
type Request = any;

interface Run {
  task: TaskContext;
  attached: Map<string, TaskFile>;
  /** Ends the handler with a result, or an error that it throws. */
  end: (result: unknown, error?: Error) => void;
}

const workers = new Map<string, Worker>();
const runs = new Map<number, Run>();
const tenants = new AsyncLocalStorage<string | undefined>();
let lastRun = 0;

/** Stands for an application's Protobuf library, whose JSON parser throws for an unknown enum name. */
function protobufCodec(message: string): Codec {
  const encode = (value: unknown): Buffer => {
    const w = new Writer();
    encodeMessage(w, message, value, '');
    return w.written();
  };
  const decode = (bytes: Uint8Array): unknown => decodeMessage(new Reader(Buffer.from(bytes)), message, bytes.length);
  return { contentType: 'application/x-protobuf', encode, decode, fromJson: (value) => decode(encode(value)) };
}

function begin(task: TaskContext, send: Send): { run: Json; ended: Promise<unknown> } {
  const number = ++lastRun;
  const ended = new Promise((resolve, reject) => {
    runs.set(number, {
      task,
      attached: new Map(),
      end: (result, error) => {
        runs.delete(number);
        if (error === undefined) resolve(result);
        else reject(error);
      },
    });
  });
  task.signal.addEventListener('abort', () => {
    const { reason } = task.signal as { reason: unknown };
    if (reason instanceof TaskCancelled) send({ event: 'cancelled', run: number, reason: reason.reason });
  });
  const { id, attempt, maxAttempts, fencingToken, checkpoint, timeLeft } = task;
  const { queue, type, payloadBytes, contentType, headers, tags, key, group, parent } = task;
  const files = Object.values(task.files);
  const spec = { queue, type, payload: payloadBytes, contentType, headers, tags, key, group, parent, files };
  const tenant = task.run(() => tenants.getStore());
  const run = { run: number, taskId: id, attempt, maxAttempts, fencingToken, spec, checkpoint, timeLeft, tenant };
  return { run: toKit(run) as Json, ended };
}

async function work(request: Request, send: Send): Promise<Json> {
  const r = fromKit(request) as Request;
  const name = r.worker as string;
  const { endpoint, queues, concurrency, lease, drainGrace, labels, tokenFile } = r;
  const codecs: Record<string, { payload: Codec }> = {};
  for (const { type, takes } of r.types) if (takes) codecs[type] = { payload: protobufCodec(takes) };
  const worker = new Worker({
    codecs,
    endpoint,
    queues,
    concurrency,
    lease,
    drainGrace,
    labels,
    token: tokenOption(r.token, r.tokenFunction),
    tokenFile,
    ...tlsOption(r.tlsCa),
    name: r.name,
    release: r.release,
    retiring: r.retiring,
    maxStuck: r.maxStuck,
    prefetch: r.prefetch,
    healthAddress: r.healthAddress,
  });
  if (r.tenantMiddleware) worker.use((task, next) => tenants.run(task.headers['tenant'], next));
  for (const [at, { type, maxConcurrency, batch, batchWait }] of r.types.entries()) {
    const { first_follow_up: firstFollowUp } = request.types[at];
    const options = { concurrency: maxConcurrency };
    if (batch === undefined) {
      worker.handle(
        type,
        (_, task) => {
          if (firstFollowUp) followUp(task, firstFollowUp);
          const { run, ended } = begin(task, send);
          send({ event: 'run', worker: name, ...run });
          return ended;
        },
        options,
      );
      continue;
    }
    worker.handleBatch(
      type,
      async (tasks) => {
        const begun = tasks.map(({ task }) => begin(task, send));
        send({ event: 'batch', worker: name, tenant: tenants.getStore(), runs: begun.map(({ run }) => run) });
        const results = await Promise.allSettled(begun.map(({ ended }) => ended));
        return results.map((result) => (result.status === 'fulfilled' ? result.value : (result.reason as Error)));
      },
      { ...options, maxSize: batch, maxWait: batchWait },
    );
  }
  workers.set(name, worker);
  if (r.stopFirst) {
    await worker.stop();
    await worker.run();
    return {};
  }
  worker.start();
  worker.stopped.then(
    () => {
      if (workers.get(name) === worker) send({ event: 'stopped', worker: name });
    },
    (error: unknown) => send({ event: 'stopped', worker: name, error: errorToKit(error) }),
  );
  return {};
}

function followUp(task: TaskContext, given: Request): void {
  const { queue, type, payload, ...options } = newTask(given);
  task.enqueue(queue, type, payload, options);
}

function end({ task, attached, end: finish }: Run, request: Request, send: Send): Json {
  const r = fromKit(request) as Request;
  const message: string = r.error?.message ?? 'the kit says so';
  switch (r.outcome) {
    case 'done':
      for (const each of request.enqueue ?? []) followUp(task, each);
      finish(attached.get(r.returnsFile) ?? r.json ?? (r.result && new Raw(r.result, r.contentType ?? '')));
      return {};
    case 'steps':
      finish(runSteps(task, request.steps, (event, step) => send({ event, step, run: r.run, task_id: task.id })));
      return {};
    case 'retry':
      finish(undefined, new RetryError(message, { delay: r.delay, cool: r.cool }));
      return {};
    case 'reject':
      finish(undefined, new RejectError(message));
      return {};
    case 'snooze':
      finish(undefined, new Snooze(r.delay ?? 0, { cool: r.cool }));
      return {};
    case 'raise':
      finish(undefined, new Error(message));
      return {};
    default:
      throw new PenstockError('UNIMPLEMENTED', `the driver does not know the outcome ${r.outcome}`);
  }
}

async function emit(task: TaskContext, request: Request): Promise<void> {
  if (request.invalid) return task.emit(request.invalid === 'nan' ? NaN : Buffer.of(1));
  for (let i = 0; i < (request.count ?? 1); i++) await task.emit('json' in request ? request.json : i);
}

/** The answer; undefined: it is no request of a worker's. */
export async function workerRequest(request: Request, send: Send): Promise<unknown> {
  if (request.do === 'work') return work(request, send);
  if (request.do === 'health') return { connected: workers.get(request.worker)!.health.connected };
  if (request.do === 'metrics') return { text: workers.get(request.worker)!.metrics() };
  if (request.do === 'drain' || request.do === 'stop') {
    const worker = workers.get(request.worker);
    workers.delete(request.worker);
    const stopped = worker?.stop();
    if (request.do === 'stop') await stopped?.catch(() => undefined);
    return {};
  }
  if (request.run === undefined) return undefined;
  const run = runs.get(request.run);
  if (run === undefined) return {};
  const { task } = run;
  const r = fromKit(request) as Request;
  if (request.do === 'read_file') return readAll(await task.open(r.name));
  if (request.do === 'attach') {
    const file = await task.attach(r.source.name, sourceOf(r.source));
    run.attached.set(file.name, file);
    return file;
  }
  if (request.do === 'progress') task.progress(r.percent, r.text);
  else if (request.do === 'log') task.log(r.text);
  else if (request.do === 'checkpoint') task.saveCheckpoint(r.checkpoint);
  else if (request.do === 'follow_up') followUp(task, request.task);
  else if (request.do === 'emit') await emit(task, request);
  else if (request.do === 'report_cost') task.reportCost(request.costs);
  else if (request.do === 'block') {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, request.seconds * 1000);
  } else return end(run, request, send);
  return {};
}
