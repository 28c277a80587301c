// What operators and services steer beside single tasks: `client.queues`, `.schedules`, `.throttles`, `.bulk`.
import { randomUUID } from 'node:crypto';
import type {
  BulkJob,
  BulkJobSpec,
  HeldKey,
  NewSchedule,
  NewThrottle,
  Queue,
  QueueChange,
  QueuePart,
  QueueSettings,
  Schedule,
  ScheduleChange,
  ScheduleTimes,
  Throttle,
  ThrottleChange,
} from './admin_types';
import { invalidField } from './errors';
import { refuseFiles } from './files/inputs';
import * as api from './gen/messages';
import { checkConditions, checkOptions, isRecord, type AnyShape } from './options';
import { Pages, type PageOptions } from './pages';
import type { Links } from './links';
import { breakerChange, queueChange, schedulePaths } from './masks';
import { elapsed } from './rpc/pause';
import * as shapes from './shapes';
import { toMillis, type Span } from './span';
import { specOf } from './task_spec';
import type { AnyCost, CallSettings } from './task_types';
import { upsert } from './upsert';
import type { Method } from './wire';

/** Pages of anything that the API lists. */
function pagesOf<Response extends { nextPageToken: string }, Item>(
  links: Links,
  method: Method<{ pageSize?: number | undefined; pageToken?: string | undefined }, Response>,
  options: PageOptions,
  itemsOf: (response: Response) => Item[],
): Pages<Item> {
  return new Pages(options, async ({ pageSize, pageToken }) => {
    const response = await links.calls.ask(method, { pageSize, pageToken }, links.settings(options, shapes.page));
    return { items: itemsOf(response), nextPageToken: response.nextPageToken };
  });
}

const scheduleStatus = [
  'name',
  'createTime',
  'updateTime',
  'nextTimes',
  'lastTickTime',
  'lastTaskId',
  'firedTotal',
  'skippedTotal',
  'missedTotal',
  'failedTotal',
  'error',
  'errorTime',
  'suspended',
  'runs',
  'failedRuns',
  'lastRunError',
  'declaredBy',
];
const throttleStatus = [
  'name',
  'createTime',
  'updateTime',
  'running',
  'waitingMeters',
  'meters',
  'moreMeters',
  'openCircuits',
  'throttledTasks',
  'moreThrottledTasks',
];

/** As `checkOptions`, but a modified copy of what `get` returned may keep its read-only `status` fields. */
function checkResource(value: unknown, known: AnyShape, status: readonly string[]): void {
  const readOnly = isRecord(value) && 'createTime' in value ? status : [];
  checkOptions(value, { ...known, ...Object.fromEntries(readOnly.map((name) => [name, true as const])) });
}

function partOf(options: QueuePart): QueuePart {
  const part = Object.fromEntries(Object.entries(options).filter(([name]) => Object.hasOwn(shapes.queuePart, name)));
  checkConditions(part);
  return { type: options.type, group: options.group, key: options.key };
}

export class Queues {
  readonly #links: Links;

  /** @internal */
  constructor(links: Links) {
    this.#links = links;
  }

  async create(name: string, settings: QueueSettings = {}, options?: CallSettings): Promise<Queue> {
    checkOptions(settings, shapes.queueSettings);
    const { queue } = await this.#ask(api.adminServiceCreateQueue, { queue: { name, settings } }, options);
    return toQueue(queue!);
  }

  async get(name: string, options?: CallSettings): Promise<Queue> {
    return toQueue((await this.#ask(api.adminServiceGetQueue, { name }, options)).queue!);
  }

  list(options: PageOptions = {}): Pages<Queue> {
    return pagesOf(this.#links, api.adminServiceListQueues, options, ({ queues }) => queues.map(toQueue));
  }

  /** Changes only what is named, also within nested settings. Null resets a setting or removes a group weight. */
  update(name: string, change: QueueChange, options?: CallSettings): Promise<Queue> {
    return this.#update(name, change, false, options);
  }

  /** Like `update`, but creates a missing queue. */
  upsert(name: string, change: QueueChange = {}, options?: CallSettings): Promise<Queue> {
    return this.#update(name, change, true, options);
  }

  async #update(name: string, change: QueueChange, allowMissing: boolean, options?: CallSettings): Promise<Queue> {
    checkOptions(change, shapes.queueSettings);
    const { settings, paths } = queueChange(change);
    const request = { queue: { name, settings }, updateMask: { paths }, allowMissing };
    return toQueue((await this.#ask(api.adminServiceUpdateQueue, request, options)).queue!);
  }

  /** Hands out no more tasks of the queue, or of a part of it, until `resume`, or for a `duration`. */
  async pause(name: string, options: QueuePart & CallSettings & { duration?: Span } = {}): Promise<void> {
    const request = { name, ...partOf(options), duration: options.duration };
    await this.#ask(api.adminServicePauseQueue, request, options, {
      ...shapes.queuePart,
      ...shapes.call,
      duration: true,
    });
  }

  async resume(name: string, options: QueuePart & CallSettings = {}): Promise<void> {
    const request = { name, ...partOf(options) };
    await this.#ask(api.adminServiceResumeQueue, request, options, { ...shapes.queuePart, ...shapes.call });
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
    await this.#ask(api.adminServiceDeleteQueue, { name, force: options.force }, options, {
      ...shapes.call,
      force: true,
    });
  }

  /** FIFO keys that tasks of the queue hold. */
  keys(name: string, options: PageOptions = {}): Pages<HeldKey> {
    return new Pages(options, async ({ pageSize, pageToken }) => {
      const page = await this.#ask(
        api.adminServiceListKeys,
        { queue: name, pageSize, pageToken },
        options,
        shapes.page,
      );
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
    known?: AnyShape,
  ): Promise<Response> {
    return this.#links.calls.ask(method, request, this.#links.settings(options, known));
  }
}

/** Omits the settings that are not in use. */
function toQueue({ settings, ...queue }: api.Queue): Queue {
  const maxCrashes = settings?.maxCrashes || undefined;
  const deadLetterQueue = settings?.deadLetterQueue || undefined;
  const maxStoredBytes = settings?.maxStoredBytes || undefined;
  return { ...queue, settings: settings && { ...settings, maxCrashes, deadLetterQueue, maxStoredBytes } };
}

export class Schedules {
  readonly #links: Links;

  /** @internal */
  constructor(links: Links) {
    this.#links = links;
  }

  async create(name: string, schedule: NewSchedule<AnyCost>, options?: CallSettings): Promise<Schedule> {
    checkResource(schedule, shapes.newSchedule, scheduleStatus);
    const request = { schedule: this.#message(name, schedule) };
    return (await this.#ask(api.scheduleServiceCreateSchedule, request, options)).schedule!;
  }

  /** Changes what is given, also within `times` and `task`. The type and payload change together. */
  async update(name: string, change: ScheduleChange<AnyCost>, options?: CallSettings): Promise<Schedule> {
    checkResource(change, shapes.scheduleChange, [...scheduleStatus, 'paused']);
    const request = { ...this.#message(name, change), updateMask: { paths: schedulePaths(change.reset) } };
    return (await this.#ask(api.scheduleServiceUpdateSchedule, request, options)).schedule!;
  }

  /**
   * Like `update`, but creates a missing schedule. Unchanged times keep their ticks. `paused` applies only to a new
   * schedule.
   */
  async upsert(name: string, schedule: NewSchedule<AnyCost>, options?: CallSettings): Promise<Schedule> {
    checkResource(schedule, shapes.newSchedule, scheduleStatus);
    for (const field of ['times', 'task'] as const) if (!schedule[field]) throw invalidField(field, 'is required');
    const { times, task, startWithin, catchUp, overlap, note, reset } = schedule;
    const update = (remaining: () => CallSettings): Promise<Schedule> =>
      this.update(name, { times, task, startWithin, catchUp, overlap, note, reset }, remaining());
    return upsert(this.#links.settings(options), update, (remaining) => this.create(name, schedule, remaining()));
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
    checkOptions(times, shapes.times, 'times');
    const known = { ...shapes.call, count: true, afterTime: true } as const;
    const request = { times, count: options.count, afterTime: options.afterTime };
    return (await this.#ask(api.scheduleServicePreviewSchedule, request, options, known)).tickTimes;
  }

  #message(name: string, { task, ...rest }: ScheduleChange<AnyCost>): api.ScheduleInit {
    if (task === undefined) return { ...rest, name };
    refuseFiles(task, 'is not allowed in a schedule; let the handler load the data');
    // A task definition may have `startWithin`, which the API keeps on the schedule.
    const { startWithin, ...spec } = specOf(task, this.#links.codecs);
    return { ...rest, name, task: spec, startWithin: rest.startWithin ?? startWithin };
  }

  #ask<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options?: CallSettings,
    known?: AnyShape,
  ): Promise<Response> {
    return this.#links.calls.ask(method, request, this.#links.settings(options, known));
  }
}

export class Throttles {
  readonly #links: Links;

  /** @internal */
  constructor(links: Links) {
    this.#links = links;
  }

  async create(name: string, throttle: NewThrottle, options?: CallSettings): Promise<Throttle> {
    checkResource(throttle, shapes.throttle, throttleStatus);
    const request = { throttle: { ...throttle, name } };
    return toThrottle(await this.#ask(api.throttleServiceCreateThrottle, request, options));
  }

  async update(name: string, change: ThrottleChange, options?: CallSettings): Promise<Throttle> {
    checkResource(change, shapes.throttle, throttleStatus);
    const { queues, types, groups, keys, maxRunning, rate, unit, circuitBreaker, per, note } = change;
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
      unit: unit === null ? '' : unit,
      ...breakerChange(circuitBreaker),
      noCircuitBreaker: circuitBreaker === null,
    };
    return toThrottle(await this.#ask(api.throttleServiceUpdateThrottle, request, options));
  }

  /** Like `update`, but creates a missing throttle. Null removes a setting. An unchanged rate keeps its buckets. */
  async upsert(name: string, throttle: ThrottleChange, options?: CallSettings): Promise<Throttle> {
    checkResource(throttle, shapes.throttle, throttleStatus);
    const change = { ...throttle };
    for (const list of ['queues', 'types', 'groups', 'keys'] as const) {
      if (throttle[list]?.length === 0) change[list] = null;
    }
    const update = (remaining: () => CallSettings): Promise<Throttle> => this.update(name, change, remaining());
    const initial = {
      ...Object.fromEntries(Object.entries(throttle).filter(([, value]) => value !== null)),
      circuitBreaker: breakerChange(throttle.circuitBreaker).circuitBreaker,
    };
    return upsert(this.#links.settings(options), update, (remaining) => this.create(name, initial, remaining()));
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
    checkOptions(spec, shapes.bulkJob);
    if (!spec.filter?.queue) throw invalidField('filter.queue', 'is required');
    checkConditions(spec.filter, 'filter.');
    if (spec.limit !== undefined && spec.limit < 1)
      throw invalidField('limit', 'must be at least 1; omit it for no limit');
    const request = { spec, requestId: randomUUID() };
    if (spec.filter.uniqueKey) {
      return toJob((await this.#ask(api.bulkServiceStartSelectedBulkJob, request, options)).job!);
    }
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
    checkOptions(options, shapes.call);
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
  const { action, filter, limit, rate, reason, dryRun, targetQueue, targetRelease } = spec!;
  // Without its unset fields, the spec of a dry run can be passed to `start` again.
  const conditions = Object.entries(filter!).filter(([, value]) =>
    Array.isArray(value) ? value.length > 0 : Boolean(value),
  );
  const given = { queue: filter!.queue, ...Object.fromEntries(conditions) };
  return {
    ...rest,
    id: jobId,
    state: state!,
    spec: {
      action: action!,
      filter: given,
      limit: limit || undefined,
      rate,
      reason,
      dryRun,
      targetQueue,
      targetRelease,
    },
  };
}
