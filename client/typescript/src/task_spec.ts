// Between the tasks of users and those of the API.
import { toCachePolicy } from './cache/policy';
import { splitCost } from './costs/check';
import { invalidField, PenstockError, shown } from './errors';
import { toTaskFile } from './files/handle';
import { refuseFiles, toDrafts } from './files/inputs';
import {
  decodeTaskSpec,
  encodeTaskSpec,
  type Task as TaskMessage,
  type TaskSpecInit,
  type UniqueKeyInit,
  type WorkflowStepInit,
} from './gen/messages';
import { checkOptions } from './options';
import { decodeValue, encodeValue, type Codecs } from './payload';
import { checkAvailable, unavailableType } from './unavailable_result';
import * as shapes from './shapes';
import { toDelay, toMillis, type Span } from './span';
import type { AnyCost, AnyTasks, NewTask, Task, TaskOptions, UniqueKey } from './task_types';
import { noBytes, Reader, Writer } from './wire';

/** Options that are fields of TaskSpec under the same name. */
const copied = new Set(
  Object.keys(shapes.taskOptions).filter((name) => !['maxAttempts', 'cache', 'withSignal', 'files'].includes(name)),
);

/** Marks the task of a definition, whose payload type also describes what the handler receives. */
export const typed = Symbol.for('penstock.typed');
export interface Typed {
  [typed]?: boolean;
}

function toUniqueKey(unique: string | UniqueKey): UniqueKeyInit {
  if (typeof unique === 'string') return { key: unique };
  checkOptions(unique, shapes.uniqueKey, 'uniqueKey');
  return unique;
}

/** `known` lists the names that `options` may have. With `mayUpload`, the caller uploads the spec's draft files. */
export function toSpec(
  queue: string,
  type: string,
  payload: unknown,
  options: TaskOptions<AnyCost> | undefined,
  codecs: Codecs | undefined,
  known = shapes.taskOptions,
  exact = false,
  mayUpload = false,
): TaskSpecInit {
  if (options !== undefined) checkOptions(options, known);
  // The default cache key is a hash of the bytes, so equal values need the same encoding.
  const sortKeys = Boolean(options?.cache);
  const { bytes, contentType } = encodeValue(payload, codecs?.[type]?.payload, 'payload', sortKeys, exact);
  const spec: TaskSpecInit = { queue, type, payload: bytes, contentType };
  if (options === undefined) return spec;
  addOptions(spec, options);
  if (options.files !== undefined) spec.files = toDrafts(options.files, mayUpload);
  return spec;
}

export function checkIsTask(task: NewTask<AnyTasks, AnyCost>): void {
  if (typeof task !== 'object' || task === null || 'with' in task) {
    throw invalidField('task', `must be definition.with(payload) or { queue, type, payload }, got ${shown(task)}`);
  }
}

/** The spec of a task that is given as one object. */
export function specOf(task: NewTask<AnyTasks, AnyCost>, codecs: Codecs | undefined, mayUpload = false): TaskSpecInit {
  checkIsTask(task);
  const exact = (task as Typed)[typed];
  if (!mayHaveOptions(task)) return toSpec(task.queue, task.type, task.payload, undefined, codecs, undefined, exact);
  const spec = toSpec(task.queue, task.type, task.payload, task, codecs, shapes.newTask, exact, mayUpload);
  if ('parent' in task && task.parent !== undefined)
    throw invalidField('parent', 'cannot be set; enqueue a child with step.call');
  if ('signal' in task && task.signal !== undefined)
    throw invalidField('signal', 'is not an option of a task; use withSignal, or pass an AbortSignal to the call');
  if (task.workflow === undefined) return spec;
  spec.type = undefined;
  spec.workflow = { ...task.workflow, steps: task.workflow.steps.map((step) => stepOf(step, codecs)) };
  return spec;
}

/** For a caller that passes the spec to `uploadInputs` if it `needsUpload`. */
export function uploadableSpecOf(task: NewTask<AnyTasks, AnyCost>, codecs: Codecs | undefined): TaskSpecInit {
  return specOf(task, codecs, true);
}

/** A step of a graph. The builder leaves its task in `draft`, because only the sender knows the codecs. */
export interface DraftStep extends WorkflowStepInit {
  name: string;
  draft?: NewTask;
}

function stepOf(step: DraftStep, codecs: Codecs | undefined): WorkflowStepInit {
  const { name, draft, input, inputs } = step;
  if (draft === undefined) return step;
  if (inputs !== undefined && codecs?.[draft.type]?.payload !== undefined) {
    throw invalidField(
      'payload',
      `the step '${name}' has a codec, so pass a result as its whole payload, not as a field`,
    );
  }
  // The broker supplies the payload of a step with `input`, so there is nothing for its codec to encode.
  const applicable = codecs && input !== undefined ? { ...codecs, [draft.type]: {} } : codecs;
  return { ...step, task: specOf(draft, applicable) };
}

/** Most tasks of a large batch have none, and skip checking and copying them. */
function mayHaveOptions(task: NewTask<AnyTasks, AnyCost>): boolean {
  for (const key in task) if (key !== 'queue' && key !== 'type' && key !== 'payload') return true;
  return Object.getPrototypeOf(task) !== Object.prototype;
}

/** Throws what the first enqueue of a defined task would throw. */
export function checkDefinition(queue: string, type: string, options: TaskOptions<AnyCost>): void {
  refuseFiles(options ?? {}, 'is not allowed in a definition; pass it to definition.with(payload, { files })');
  const spec = toSpec(queue, type, undefined, options, undefined);
  checkSpec(spec, 0);
  encodeTaskSpec(new Writer(), spec);
}

/** A field's name in the API: `run_timeout` for `runTimeout`. */
export function protoName(field: string): string {
  return field.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** Copies task options, whose names the caller has checked. */
export function addOptions(spec: TaskSpecInit, options: TaskOptions<AnyCost>): void {
  for (const name in options) {
    const value = options[name as keyof TaskOptions];
    if (value === undefined) continue;
    if (copied.has(name)) (spec as Record<string, unknown>)[name] = value;
  }
  // `new Date(null)` is a common spelling of "no deadline".
  if (options.expireTime !== undefined && new Date(options.expireTime).getTime() <= 0) {
    throw invalidField(
      'expireTime',
      `must be after 1970, got ${shown(options.expireTime)}; pass undefined for no limit`,
    );
  }
  if (options.delay !== undefined) spec.delay = toDelay(options.delay);
  if (options.retryPolicy !== undefined || options.maxAttempts !== undefined) {
    spec.retryPolicy = { ...options.retryPolicy };
    if (options.maxAttempts !== undefined) spec.retryPolicy.maxAttempts = options.maxAttempts;
  }
  if (options.uniqueKey !== undefined) spec.uniqueKey = toUniqueKey(options.uniqueKey);
  if (typeof options.cost === 'object' || options.namedCosts !== undefined) Object.assign(spec, splitCost(options));
  if (options.cache) spec.cache = toCachePolicy(options.cache);
  if (options.withSignal !== undefined) {
    const { bytes, contentType } = encodeValue(options.withSignal.value, undefined, 'withSignal.value');
    spec.signal = { name: options.withSignal.name, data: bytes, contentType };
  }
}

/** Of a task that was forgotten as soon as it was completed. */
const noSpec = decodeTaskSpec(new Reader(noBytes), 0);

const name = /^[\w.:\-/]{1,256}$/;

export function checkName(value: unknown, field: string): void {
  if (typeof value === 'string' && name.test(value)) return;
  throw invalidField(field, `must have 1 to 256 characters of A-Z a-z 0-9 . _ : - /, got ${shown(value)}`);
}

/**
 * Refuses what the broker would refuse, as far as it can be told here: for tasks that are enqueued with a completion,
 * where a refusal fails work that is done already.
 */
export function checkSpec(spec: TaskSpecInit, payloadMax: number): void {
  checkName(spec.queue, 'queue');
  checkName(spec.workflow?.name ?? spec.type, 'type');
  const { payload, priority, cost, tags } = spec;
  const size = typeof payload === 'string' ? Buffer.byteLength(payload) : (payload?.length ?? 0);
  if (size > payloadMax)
    throw invalidField(
      'payload',
      `must be at most ${payloadMax} bytes, got ${size}; pass large data in the option files`,
    );
  if (priority !== undefined && !(priority >= 0 && priority <= 9)) {
    throw invalidField('priority', `must be 0 to 9, got ${shown(priority)}`);
  }
  if (cost !== undefined && !(cost >= 1 && cost <= 1000))
    throw invalidField('cost', `must be 1 to 1000, got ${shown(cost)}; use namedCosts for larger amounts`);
  checkPositive(spec.runTimeout, 'runTimeout');
  checkPositive(spec.lifeTimeout, 'lifeTimeout');
  checkPositive(spec.startWithin, 'startWithin');
  if (spec.uniqueKey !== undefined && !spec.uniqueKey.key)
    throw invalidField('uniqueKey', 'must not be empty; omit it for no key');
  if (tags !== undefined && (tags.length > 16 || tags.includes(''))) {
    throw invalidField('tags', 'must be at most 16, and none may be empty');
  }
}

function checkPositive(span: Span | undefined, field: string): void {
  if (span === undefined || toMillis(span, field) >= 1) return;
  throw invalidField(field, `must be at least 1 ms, got ${shown(span)}; omit it for the default`);
}

export function toTask(message: TaskMessage, codecs: Codecs | undefined): Task {
  const { taskId, spec = noSpec, result, lastError, ...rest } = message;
  const { type } = spec;
  const task: Task = {
    ...rest,
    id: taskId,
    state: message.state!,
    queue: spec.queue,
    type,
    payload: valueOf(spec.payload, spec.contentType, codecs?.[type]?.payload),
    result:
      message.state === 'completed' ? valueOf(result, message.resultContentType, codecs?.[type]?.result) : undefined,
    error: message.attempts.findLast((attempt) => attempt.error !== undefined)?.error ?? lastError,
    spec,
    parent: spec.parent,
    resultBytes: result,
    files: message.files.map(toTaskFile),
    inputFiles: spec.files.map(toTaskFile),
    createTime: message.createTime!,
  };
  if (!task.withheld && task.resultContentType !== unavailableType) return task;
  // Undefined would look like a handler that returned nothing. It is not enumerable, so the task can be logged and copied.
  return Object.defineProperty(task, 'result', {
    enumerable: false,
    get: () => {
      checkAvailable(message);
      const why = `the result of task ${taskId} requires the read-payloads permission for its queue`;
      throw new PenstockError('PERMISSION_DENIED', why);
    },
  });
}

/** For looking at: what cannot be decoded is shown as it is. */
function valueOf(bytes: Buffer, contentType: string, codec: Parameters<typeof decodeValue>[2]): unknown {
  if (bytes.length === 0) return undefined;
  try {
    return decodeValue(bytes, contentType, codec);
  } catch {
    return bytes;
  }
}
