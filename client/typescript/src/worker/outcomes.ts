// What a handler throws to say what becomes of its task.
import { brand } from '../identity';
import { checkOptions } from '../options';
import { showMillis, type Span } from '../span';

/** Why a handler is asked to end. */
export type CancelReason = 'cancelled' | 'timeout' | 'lease_lost' | 'shutdown';

/** What is left alone for as long: all tasks of the queue, or of the type, group or FIFO key in all queues. */
export type CoolScope = 'queue' | 'type' | 'group' | 'key';

/** The attempt failed, and the next one is not before a delay. Any other error waits for the task's backoff. */
export class RetryError extends Error {
  static {
    brand(this, 'RetryError');
  }

  override readonly name: string = 'RetryError';
  readonly delay: Span | undefined;
  readonly cool: CoolScope | undefined;

  constructor(message: string, options: { delay?: Span; cool?: CoolScope; cause?: unknown } = {}) {
    super(message, options);
    checkOptions(options, ['delay', 'cool', 'cause']);
    this.delay = options.delay;
    this.cool = options.cool;
  }
}

/** Running the task again is of no use: it is dead at once. */
export class RejectError extends Error {
  static {
    brand(this, 'RejectError');
  }

  override readonly name: string = 'RejectError';
}

/** It was too early: the task runs again after the delay, and this was no attempt. */
export class Snooze extends Error {
  static {
    brand(this, 'Snooze');
  }

  override readonly name: string = 'Snooze';
  readonly delay: Span;
  readonly cool: CoolScope | undefined;

  constructor(delay: Span, options: { cool?: CoolScope } = {}) {
    super('the task runs again later');
    checkOptions(options, ['cool']);
    this.delay = delay;
    this.cool = options.cool;
  }
}

/** The task goes to any worker at once, and this was no attempt. */
export class Release extends Error {
  static {
    brand(this, 'Release');
  }

  override readonly name: string = 'Release';

  constructor() {
    super('the task goes to another worker');
  }
}

export function timeoutMessage(runTimeout: number): string {
  return `the attempt exceeded its run timeout of ${showMillis(runTimeout)}`;
}
