// What operators and services steer beside single tasks: `client.queues`, `.schedules`, `.throttles`, `.bulk`.
import { randomUUID } from 'node:crypto';
import type {
  BulkJob,
  BulkJobSpec,
  HeldKey,
  NewSchedule,
  NewThrottle,
  Queue,
  QueuePart,
  QueueSettings,
  Schedule,
  ScheduleChange,
  ScheduledTask,
  ScheduleTimes,
  Throttle,
  ThrottleChange,
} from './admin_types';
import * as api from './gen/messages';
import { Pages, type PageOptions } from './pages';
import type { Links } from './links';
import { elapsed } from './rpc/pause';
import { toMillis, type Span } from './span';
import { protoName, toSpec } from './task_spec';
import type { CallSettings } from './task_types';
import type { Method } from './wire';

/** Pages of anything that the API lists. */
function pagesOf<Response extends { nextPageToken: string }, Item>(
  links: Links,
  method: Method<{ pageSize?: number | undefined; pageToken?: string | undefined }, Response>,
  options: PageOptions,
  itemsOf: (response: Response) => Item[],
): Pages<Item> {
  return new Pages(options, async ({ pageSize, pageToken }) => {
    const response = await links.calls.ask(method, { pageSize, pageToken }, links.settings(options));
    return { items: itemsOf(response), nextPageToken: response.nextPageToken };
  });
}

export class Queues {
  readonly #links: Links;

  /** @internal */
  constructor(links: Links) {
    this.#links = links;
  }

  async create(name: string, settings: QueueSettings = {}, options?: CallSettings): Promise<Queue> {
    return (await this.#ask(api.adminServiceCreateQueue, { queue: { name, settings } }, options)).queue!;
  }

  async get(name: string, options?: CallSettings): Promise<Queue> {
    return (await this.#ask(api.adminServiceGetQueue, { name }, options)).queue!;
  }

  list(options: PageOptions = {}): Pages<Queue> {
    return pagesOf(this.#links, api.adminServiceListQueues, options, ({ queues }) => queues);
  }

  /** Changes the settings that are given. */
  async update(name: string, settings: QueueSettings, options?: CallSettings): Promise<Queue> {
    const given = Object.keys(settings).filter((field) => settings[field as keyof QueueSettings] !== undefined);
    const request = {
      queue: { name, settings },
      updateMask: { paths: given.map((field) => `settings.${protoName(field)}`) },
    };
    return (await this.#ask(api.adminServiceUpdateQueue, request, options)).queue!;
  }

  /** Hands out no more tasks of the queue, or of a part of it, until `resume`, or for a `duration`. */
  async pause(name: string, options: QueuePart & CallSettings & { duration?: Span } = {}): Promise<void> {
    const { type, group, key, duration } = options;
    await this.#ask(api.adminServicePauseQueue, { name, type, group, key, duration }, options);
  }

  async resume(name: string, options: QueuePart & CallSettings = {}): Promise<void> {
    const { type, group, key } = options;
    await this.#ask(api.adminServiceResumeQueue, { name, type, group, key }, options);
  }

  /** Takes no new tasks until `resume`. */
  async drain(name: string, options?: CallSettings): Promise<void> {
    await this.#ask(api.adminServiceDrainQueue, { name }, options);
  }

  /** Deletes all tasks that wait, and returns how many. */
  async purge(name: string, options?: CallSettings): Promise<number> {
    return (await this.#ask(api.adminServicePurgeQueue, { name }, options)).purged;
  }

  async delete(name: string, options: CallSettings & { force?: boolean } = {}): Promise<void> {
    await this.#ask(api.adminServiceDeleteQueue, { name, force: options.force }, options);
  }

  /** FIFO keys that tasks of the queue hold. */
  keys(name: string, options: PageOptions = {}): Pages<HeldKey> {
    return new Pages(options, async ({ pageSize, pageToken }) => {
      const page = await this.#ask(api.adminServiceListKeys, { queue: name, pageSize, pageToken }, options);
      return { items: page.keys, nextPageToken: page.nextPageToken };
    });
  }

  /** Takes a key from a task that waits for its next attempt or is dead, so that the next task of the key runs. */
  async releaseKey(name: string, key: string, options?: CallSettings): Promise<void> {
    await this.#ask(api.adminServiceReleaseKey, { queue: name, key }, options);
  }

  #ask<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options?: CallSettings,
  ): Promise<Response> {
    return this.#links.calls.ask(method, request, this.#links.settings(options));
  }
}

export class Schedules {
  readonly #links: Links;

  /** @internal */
  constructor(links: Links) {
    this.#links = links;
  }

  async create(name: string, schedule: NewSchedule, options?: CallSettings): Promise<Schedule> {
    const request = { schedule: { ...schedule, name, task: this.#task(schedule.task) } };
    return (await this.#ask(api.scheduleServiceCreateSchedule, request, options)).schedule!;
  }

  /** Changes what is given; `times` and `task` are replaced as a whole. */
  async update(name: string, change: ScheduleChange, options?: CallSettings): Promise<Schedule> {
    const request = { ...change, name, task: change.task && this.#task(change.task) };
    return (await this.#ask(api.scheduleServiceUpdateSchedule, request, options)).schedule!;
  }

  async get(name: string, options?: CallSettings): Promise<Schedule> {
    return (await this.#ask(api.scheduleServiceGetSchedule, { name }, options)).schedule!;
  }

  list(options: PageOptions = {}): Pages<Schedule> {
    return pagesOf(this.#links, api.scheduleServiceListSchedules, options, ({ schedules }) => schedules);
  }

  async delete(name: string, options?: CallSettings): Promise<void> {
    await this.#ask(api.scheduleServiceDeleteSchedule, { name }, options);
  }

  async pause(name: string, options?: CallSettings): Promise<Schedule> {
    return (await this.#ask(api.scheduleServicePauseSchedule, { name }, options)).schedule!;
  }

  async resume(name: string, options?: CallSettings): Promise<Schedule> {
    return (await this.#ask(api.scheduleServiceResumeSchedule, { name }, options)).schedule!;
  }

  /** Makes a task at once, and returns its id. Is not repeated when the broker goes away under it. */
  async run(name: string, options?: CallSettings): Promise<string> {
    const settings = { ...this.#links.settings(options), once: true };
    return (await this.#links.calls.ask(api.scheduleServiceRunScheduleNow, { name }, settings)).taskId;
  }

  /** The next ticks that such times have. */
  async preview(
    times: ScheduleTimes,
    options: CallSettings & { count?: number; afterTime?: Date } = {},
  ): Promise<Date[]> {
    const request = { times, count: options.count, afterTime: options.afterTime };
    return (await this.#ask(api.scheduleServicePreviewSchedule, request, options)).tickTimes;
  }

  #task({ queue, type, payload, ...rest }: ScheduledTask): api.TaskSpecInit {
    return toSpec(queue, type, payload, rest, this.#links.codecs);
  }

  #ask<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options?: CallSettings,
  ): Promise<Response> {
    return this.#links.calls.ask(method, request, this.#links.settings(options));
  }
}

export class Throttles {
  readonly #links: Links;

  /** @internal */
  constructor(links: Links) {
    this.#links = links;
  }

  async create(name: string, throttle: NewThrottle, options?: CallSettings): Promise<Throttle> {
    return toThrottle(await this.#ask(api.throttleServiceCreateThrottle, { throttle: { ...throttle, name } }, options));
  }

  async update(name: string, change: ThrottleChange, options?: CallSettings): Promise<Throttle> {
    const { queues, types, groups, keys, maxRunning, rate, per, note } = change;
    const request: api.UpdateThrottleRequestInit = {
      name,
      per,
      note,
      queues: queues ?? undefined,
      allQueues: queues === null,
      types: types ?? undefined,
      allTypes: types === null,
      groups: groups ?? undefined,
      allGroups: groups === null,
      keys: keys ?? undefined,
      allKeys: keys === null,
      maxRunning: maxRunning ?? undefined,
      noMaxRunning: maxRunning === null,
      rate: rate ?? undefined,
      noRate: rate === null,
    };
    return toThrottle(await this.#ask(api.throttleServiceUpdateThrottle, request, options));
  }

  async get(name: string, options?: CallSettings): Promise<Throttle> {
    return toThrottle(await this.#ask(api.throttleServiceGetThrottle, { name }, options));
  }

  list(options: PageOptions = {}): Pages<Throttle> {
    return pagesOf(this.#links, api.throttleServiceListThrottles, options, ({ throttles }) => throttles);
  }

  async delete(name: string, options?: CallSettings): Promise<void> {
    await this.#ask(api.throttleServiceDeleteThrottle, { name }, options);
  }

  #ask<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options?: CallSettings,
  ): Promise<Response> {
    return this.#links.calls.ask(method, request, this.#links.settings(options));
  }
}

const toThrottle = (response: { throttle?: api.Throttle | undefined }): Throttle => response.throttle!;

/** Cancels, retries, deletes or reruns all tasks that a filter names. */
export class Bulk {
  readonly #links: Links;

  /** @internal */
  constructor(links: Links) {
    this.#links = links;
  }

  /** Begins a job, which goes on by itself. */
  async start(spec: BulkJobSpec, options?: CallSettings): Promise<BulkJob> {
    const request = { spec, requestId: randomUUID() };
    return toJob((await this.#ask(api.bulkServiceStartBulkJob, request, options)).job!);
  }

  async get(jobId: string, options?: CallSettings): Promise<BulkJob> {
    return toJob((await this.#ask(api.bulkServiceGetBulkJob, { jobId }, options)).job!);
  }

  /** Jobs that run, and the last that ended. */
  async list(options?: CallSettings): Promise<BulkJob[]> {
    return (await this.#ask(api.bulkServiceListBulkJobs, {}, options)).jobs.map(toJob);
  }

  /** Ends a job where it is. */
  async stop(jobId: string, options?: CallSettings): Promise<BulkJob> {
    return toJob((await this.#ask(api.bulkServiceStopBulkJob, { jobId }, options)).job!);
  }

  /** Resolves with the job once it runs no more, or as it is when the timeout has passed. Default timeout: none. */
  async wait(jobId: string, options: CallSettings = {}): Promise<BulkJob> {
    const deadline = elapsed() + (options.timeout === undefined ? Infinity : toMillis(options.timeout, 'timeout'));
    for (let wait = 10; ; wait = Math.min(wait * 2, 1000)) {
      const job = await this.get(jobId, { signal: options.signal });
      const left = deadline - elapsed();
      if (job.state !== 'running' || left <= 0) return job;
      await this.#links.calls.sleep(Math.min(wait, left), options.signal);
    }
  }

  #ask<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options?: CallSettings,
  ): Promise<Response> {
    return this.#links.calls.ask(method, request, this.#links.settings(options));
  }
}

function toJob({ jobId, spec, state, ...rest }: api.BulkJob): BulkJob {
  const { action, filter, ...more } = spec!;
  return { ...rest, id: jobId, state: state!, spec: { ...more, action: action!, filter: filter! } };
}
