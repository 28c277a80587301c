import type { EnqueuedTask } from '../client';
import { PenstockError, type ErrorCode, type ErrorDetails } from '../errors';
import { brand } from '../identity';

/** `enqueueAll` stopped at the task with the index `stored.length`. The code is that of the `cause`. */
export class PartialEnqueueError extends PenstockError {
  static {
    brand(this, 'PartialEnqueueError');
  }

  override readonly name: string = 'PartialEnqueueError';
  /** The first tasks, which are stored. It is not enumerable, so that logging the error stays short. */
  declare readonly stored: EnqueuedTask[];

  constructor(
    code: ErrorCode,
    message: string,
    details: ErrorDetails,
    stored: EnqueuedTask[],
    /** So many tasks after those may be stored too, because their request got no response. */
    readonly unknown: number,
  ) {
    super(code, message, details);
    Object.defineProperty(this, 'stored', { value: stored });
  }
}
