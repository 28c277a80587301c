// What the kit asks a client to do.
import {
  Client,
  defineTask,
  PartialEnqueueError,
  PenstockError,
  Raw,
  type EnqueuedTask,
  type OutputItem,
  type Task,
  type TaskOptions,
} from '../../src/index';
import { filesOf, readAll } from './files';
import { errorToKit, fromKit, tlsOption, tokenOption, toKit, type Json } from './json';
import { buildWorkflow } from './workflows';

type Send = (message: Json) => void;
type Request = any;

const clients = new Map<string, Client>();
const feeds = new Map<number, AbortController>();

export function kitTask(task: Task): unknown {
  return toKit({ ...task, taskId: task.id, result: task.resultBytes, payload: undefined });
}

/** A task as this library takes it. */
export function newTask(task: Request): { queue: string; type: string; payload: unknown } & TaskOptions {
  const { queue, type, payload, json, contentType, signal, ...options } = fromKit(task) as Request;
  if (options.files !== undefined) options.files = filesOf(options.files);
  if (signal !== undefined) options.withSignal = { name: signal.name, value: signal.json };
  const bytes = payload === undefined ? undefined : new Raw(payload, contentType ?? '');
  return { queue, type, payload: json ?? bytes, ...options };
}

function enqueued({ id, duplicate, replaced, cache }: EnqueuedTask): Json {
  const cached = cache?.age === undefined ? undefined : { taskId: id, age: cache.age };
  return { task_id: id, duplicate, replaced, cache: cache && toKit({ ...cache, cached }) };
}

function taskOrGraph(task: Request): ReturnType<typeof newTask> {
  if (!task.workflow) return newTask(task);
  const { flow, input, output, files } = buildWorkflow(fromKit(task) as Request);
  return flow.define({ output }).with(input, { files });
}

/** The library returns a decoded value, whose type shows the content type. */
function encoded(value: unknown): { result?: Buffer; resultContentType?: string } {
  if (value === undefined || Buffer.isBuffer(value)) return { result: value };
  if (typeof value === 'string') return { result: Buffer.from(value), resultContentType: 'text/plain' };
  return { result: Buffer.from(JSON.stringify(value)), resultContentType: 'application/json' };
}

/** The kit has one code for a dead and a cancelled task. */
function resultError(error: unknown): unknown {
  const ended = error instanceof PenstockError && /^task [\w-]+ (is dead|was cancelled)/.test(error.message);
  return ended ? new PenstockError('FAILED_PRECONDITION', error.message) : error;
}

async function enqueueAll(client: Client, { tasks, count, task }: Request): Promise<Json> {
  function* lazily(): Iterable<ReturnType<typeof newTask>> {
    for (let i = 0; i < (count ?? tasks.length); i++) yield taskOrGraph(task ?? tasks[i]);
  }
  try {
    return { task_ids: (await client.enqueueAll(lazily())).map(({ id }) => id) };
  } catch (error) {
    if (!(error instanceof PartialEnqueueError)) throw error;
    return { task_ids: error.stored.map(({ id }) => id), error: errorToKit(error) };
  }
}

async function fetchResult(client: Client, task: Request, timeout: number | undefined): Promise<unknown> {
  try {
    const { value, ...origin } = await client.fetch(taskOrGraph(task), { timeout });
    return toKit({ ...origin, ...encoded(value) });
  } catch (error) {
    throw resultError(error);
  }
}

function follow(id: number, kind: string, send: Send, items: (signal: AbortSignal) => AsyncIterable<Json>): Json {
  const stop = new AbortController();
  feeds.set(id, stop);
  void (async () => {
    try {
      for await (const item of items(stop.signal)) {
        if (stop.signal.aborted) return;
        send({ ...item, of: id });
      }
    } catch (error) {
      if (!stop.signal.aborted) send({ event: kind, of: id, error: errorToKit(error) });
    }
  })();
  return {};
}

async function all<Item>(items: AsyncIterable<Item>): Promise<unknown[]> {
  const list: unknown[] = [];
  for await (const item of items) list.push(toKit(item));
  return list;
}

/** Bulk jobs have their id under another name there. */
const job = ({ id, ...rest }: { id: string }): unknown => toKit({ jobId: id, ...rest });

export async function clientRequest(request: Request, send: Send): Promise<unknown> {
  const r = fromKit(request) as Request;
  if (r.do === 'open') {
    const token = tokenOption(r.token, r.tokenFunction);
    const { endpoint, timeout, failFast, tokenFile, spoolDir, spoolMaxBytes, spoolTimeout } = r;
    const settings = { endpoint, timeout, failFast, token, tokenFile, spoolDir, spoolMaxBytes, spoolTimeout };
    clients.set(r.client, new Client({ ...settings, ...tlsOption(r.tlsCa) }));
    return {};
  }
  if (r.do === 'define') {
    // Parameters exist only at compile time, so a definition learns of them at its first use.
    const { queue = 'defined', type = 'defined', ...options } = r.task;
    defineTask<{ customer: string }>(queue, type, options as TaskOptions).with({ customer: 'ann' });
    return {};
  }
  const client = clients.get(r.client);
  if (client === undefined) throw new PenstockError('UNIMPLEMENTED', `the driver does not know ${r.do}`);
  const options = { timeout: r.timeout };
  const id = r.uniqueKey === undefined ? String(r.taskId) : { queue: r.queue, uniqueKey: r.uniqueKey };
  switch (r.do) {
    case 'close':
      clients.delete(r.client);
      await client.close();
      return {};
    case 'signal':
      await client.signal(id, r.name, r.json);
      return {};
    case 'workflow.get':
      return toKit(await client.getWorkflow(id, { includeValues: r.includeValues, step: r.step }));
    case 'workflow.retry':
      await client.retryWorkflow(id, { fromStep: r.fromStep });
      return {};
    case 'enqueue': {
      if (r.task.workflow) {
        const { flow, input, output, files } = buildWorkflow(r.task);
        return enqueued(await client.enqueueWorkflow(flow, { input, output, files, ...options }));
      }
      const { queue, type, payload, ...rest } = newTask(request.task);
      return enqueued(await client.enqueue(queue, type, payload, { ...rest, ...options }));
    }
    case 'enqueue_many':
      return (await client.enqueueMany(request.tasks.map(newTask), options)).map(enqueued);
    case 'enqueue_all':
      return enqueueAll(client, request);
    case 'wait_all':
      return (await client.waitAll(r.taskIds.map(String), options)).map((each) =>
        each.status === 'fulfilled' ? toKit(encoded(each.value)) : { error: errorToKit(resultError(each.reason)) },
      );
    case 'download':
      return readAll(await client.openFile(id, r.name, { input: r.input }));
    case 'file_link':
      return toKit(await client.fileLink(id, r.name));
    case 'fetch':
      return fetchResult(client, request.task, r.timeout);
    case 'cache.invalidate': {
      const keys: Request = { queue: r.queue, key: r.key, all: r.all };
      return { found: await client.invalidateCache(r.task ? taskOrGraph(request.task) : keys) };
    }
    case 'enqueue_or_spool': {
      const task = await client.enqueueOrSpool(taskOrGraph(request.task));
      return task === undefined ? { spooled: true } : enqueued(task);
    }
    case 'spool.status':
      return toKit(await client.spoolStatus());
    case 'spool.flush':
      return toKit(await client.flushSpool(options));
    case 'call':
      return client.call(request.method, request.request);
    case 'wait':
      return kitTask(await client.wait(id, options));
    case 'get':
      return kitTask(await client.get(id, { includePayload: r.includePayload }));
    case 'cancel':
      return { cancelled: await client.cancel(id, { reason: r.reason }) };
    case 'retry':
      await client.retry(id);
      return {};
    case 'delete':
      return toKit(await client.delete(id, { dryRun: r.dryRun === true }));
    case 'rerun':
      return enqueued(await client.rerun(id));
    case 'update': {
      const { payload, json, ...change } = r.change ?? {};
      const value = json ?? (payload && new Raw(payload, change.contentType ?? ''));
      return toKit(await client.update(id, { ...change, payload: value, revision: r.revision, release: r.release }));
    }
    case 'explain':
      return toKit(await client.explain(id));
    case 'list': {
      const page = await client.list(r.filter, { pageSize: r.pageSize, pageToken: r.pageToken });
      return { tasks: page.items.map(kitTask), next_page_token: page.nextPageToken };
    }
    case 'log':
      return toKit(await client.log(id, { afterPosition: r.afterPosition }));
    case 'watch':
      return follow(request.id, 'watched', send, async function* (signal) {
        for await (const task of client.watch(id, { signal })) yield { event: 'watched', task: kitTask(task) };
      });
    case 'subscribe':
      return follow(request.id, 'told', send, async function* (signal) {
        for await (const update of client.subscribe(r.queue, { type: r.type, states: r.states, signal })) {
          const tasks = update.tasks.map((task) => toKit({ ...task, taskId: task.id }));
          yield { event: 'told', tasks, gap: update.gap, missed: update.missed };
        }
      });
    case 'stream':
      return follow(request.id, 'output', send, async function* (signal) {
        const items: OutputItem[] = [];
        for await (const event of client.stream(id, { after: r.after, timeout: r.timeout, signal })) {
          if (event.kind === 'item') items.push(event);
          const discards =
            event.kind === 'restart' ? items.filter(event.discards).map((item) => item.position) : undefined;
          yield { event: 'output', ...event, discards, task: event.kind === 'end' ? kitTask(event.task) : undefined };
        }
      });
    case 'stream_link':
      return toKit(await client.streamLink(id, { lifetime: r.lifetime && r.lifetime * 1000 }));
    case 'unwatch':
      feeds.get(r.of)?.abort();
      return {};
    default:
      return adminRequest(client, r);
  }
}

async function adminRequest(client: Client, r: Request): Promise<unknown> {
  const { queues, schedules, throttles, bulk } = client;
  switch (r.do) {
    case 'queue.create':
      return toKit(await queues.create(r.queue, r.settings));
    case 'queue.upsert':
      return toKit(await queues.upsert(r.queue, r.settings));
    case 'queue.update':
      return toKit(await queues.update(r.queue, r.settings));
    case 'queue.get':
      return toKit(await queues.get(r.queue));
    case 'queue.list':
      return { queues: await all(queues.list()) };
    case 'queue.pause':
      return queues.pause(r.queue, { ...r.part, duration: r.duration }).then(() => ({}));
    case 'queue.resume':
      return queues.resume(r.queue, r.part).then(() => ({}));
    case 'queue.drain':
      return queues.drain(r.queue).then(() => ({}));
    case 'queue.purge':
      return { purged: await queues.purge(r.queue) };
    case 'queue.delete':
      return queues.delete(r.queue, { force: r.force }).then(() => ({}));
    case 'schedule.create': {
      const { name, ...schedule } = r.schedule;
      return toKit(await schedules.create(name, scheduled(schedule)));
    }
    case 'schedule.upsert': {
      const { name, ...schedule } = r.schedule;
      return toKit(await schedules.upsert(name, scheduled(schedule)));
    }
    case 'schedule.update':
      return toKit(await schedules.update(r.name, scheduled(r.schedule)));
    case 'schedule.get':
      return toKit(await schedules.get(r.name));
    case 'schedule.pause':
      return toKit(await schedules.pause(r.name));
    case 'schedule.resume':
      return toKit(await schedules.resume(r.name));
    case 'schedule.delete':
      return schedules.delete(r.name).then(() => ({}));
    case 'schedule.list':
      return { schedules: await all(schedules.list()) };
    case 'schedule.run':
      return { task_id: await schedules.run(r.name) };
    case 'schedule.preview':
      return { tick_times: toKit(await schedules.preview(r.times, { count: r.count })) };
    case 'throttle.create': {
      const { name, ...throttle } = r.throttle;
      return toKit(await throttles.create(name, throttle));
    }
    case 'throttle.upsert': {
      const { name, ...throttle } = r.throttle;
      return toKit(await throttles.upsert(name, throttle));
    }
    case 'throttle.update':
      return toKit(await throttles.update(r.name, r.throttle));
    case 'throttle.get':
      return toKit(await throttles.get(r.name));
    case 'throttle.list':
      return { throttles: await all(throttles.list()) };
    case 'throttle.delete':
      return throttles.delete(r.name).then(() => ({}));
    case 'bulk.start':
      return job(await bulk.start(r.spec));
    case 'bulk.cancel_where':
      return job(await bulk.start({ action: 'cancel', filter: { queue: r.queue, [r.field as string]: r.value } }));
    case 'bulk.get':
      return job(await bulk.get(r.jobId));
    case 'bulk.stop':
      return job(await bulk.stop(r.jobId));
    case 'bulk.wait':
      return job(await bulk.wait(r.jobId, { timeout: r.timeout }));
    case 'bulk.list':
      return { jobs: (await bulk.list()).map(job) };
    default:
      throw new PenstockError('UNIMPLEMENTED', `the driver does not know ${r.do}`);
  }
}

/** The task of a schedule has its payload as bytes there. */
function scheduled(schedule: Request): Request {
  if (schedule.task === undefined) return schedule;
  if (schedule.task.workflow) {
    const { flow, input, output, files } = buildWorkflow(schedule.task);
    return { ...schedule, task: flow.define({ output }).with(input, { files }) };
  }
  const { payload, json, contentType, ...task } = schedule.task;
  return { ...schedule, task: { ...task, payload: json ?? (payload && new Raw(payload, contentType ?? '')) } };
}
