import { PenstockError } from '../errors';
import { brand } from '../identity';
import type { CancelReason } from './outcomes';

/** Asks a handler to end; the `reason` of its signal. */
export class TaskCancelled extends PenstockError {
  static {
    brand(this, 'TaskCancelled');
  }

  override readonly name: string = 'TaskCancelled';

  constructor(readonly reason: CancelReason) {
    super('CANCELLED', reasons[reason]);
  }
}

const reasons: Record<CancelReason, string> = {
  cancelled: 'the task was cancelled',
  timeout: 'the run timeout of the attempt has passed',
  lease_lost: 'another worker has the task',
  shutdown: 'the worker is shutting down',
};
