// Passes the follow-up tasks and children of one run through the worker's enqueue middleware.
import type { EnqueuedTask } from '../client';
import { enqueueThrough, type EnqueueMiddleware } from '../enqueue_middleware';
import { invalidField, PenstockError } from '../errors';
import type { TaskSpecInit } from '../gen/messages';
import { scopes } from '../steps/scope';
import { checkIsTask } from '../task_spec';
import type { NewTask } from '../task_types';

// eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment -- a worker has no client
const notStored = {
  id: '',
  duplicate: false,
  replaced: false,
  result: (): Promise<unknown> =>
    Promise.reject(new PenstockError('FAILED_PRECONDITION', 'the task is stored after its middleware returns')),
} as EnqueuedTask;

export class Descendants {
  private last: Promise<unknown> | undefined;

  /** `inTask` enters the task's async context, which the code of a batch handler lacks. */
  constructor(
    private readonly middleware: readonly EnqueueMiddleware[],
    private readonly inTask: <Result>(code: () => Result) => Result,
  ) {}

  /** Starts the middleware at once, and calls `accept` in the order of the calls. The result may be awaited later. */
  prepare(
    task: NewTask,
    encode: (task: NewTask) => TaskSpecInit,
    accept?: (spec: TaskSpecInit) => void,
  ): Promise<TaskSpecInit> {
    checkIsTask(task);
    // These promises are not part of a durable handler.
    return scopes.run({}, () => {
      const previous = this.last;
      const prepared = this.inTask(() => this.apply(task, encode))
        .finally(() => previous)
        .then((spec) => {
          accept?.(spec);
          return spec;
        });
      this.last = Promise.allSettled([prepared]);
      return prepared;
    });
  }

  private async apply(task: NewTask, encode: (task: NewTask) => TaskSpecInit): Promise<TaskSpecInit> {
    let spec: TaskSpecInit | undefined;
    await enqueueThrough(this.middleware, [task], ([final]) => {
      spec = withOwnPayload(encode(final!));
      return Promise.resolve([notStored]);
    });
    if (spec === undefined) throw invalidField('enqueueMiddleware', 'must call next() or throw');
    return spec;
  }
}

/** The caller may reuse its buffer before the task is sent. */
export function withOwnPayload(spec: TaskSpecInit): TaskSpecInit {
  if (ArrayBuffer.isView(spec.payload)) spec.payload = Buffer.from(spec.payload);
  return spec;
}
