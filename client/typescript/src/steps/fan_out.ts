// Sends the children of a map in pages. Items that an earlier run has stored are only compared.
import { invalidField, shown } from '../errors';
import { encodeApplyStepRequestMap, type Step, type TaskSpecInit } from '../gen/messages';
import { Writer } from '../wire';
import { reportError } from '../worker/error_report';
import type { PreparedChild } from './children';
import { crc32 } from './crc32';
import { WorkflowStopped } from './errors';
import { ApplicationError, type Operation } from './operation';
import type { Scheduler } from './scheduler';
import type { Items } from './types';

const pageTasksMax = 1000;
const pageBytesMax = 2 << 20;
/** Room for the other fields of the request. */
const overheadBytes = 1024;

export interface FanOutOptions {
  maxFailures: number | undefined;
  messageBytesMax: number;
  specOf: (item: unknown) => TaskSpecInit;
  /** Applies enqueue middleware. Its changes may differ between runs, so they are not part of the fingerprint. */
  prepare: ((item: unknown) => PreparedChild) | undefined;
}

export class FanOut {
  private readonly page = new Writer();
  private pageTasks = 0;
  private readonly item = new Writer();
  private index = 0;
  private fingerprint = 0;
  private step: Step | undefined;

  constructor(
    private readonly scheduler: Scheduler,
    private readonly operation: Operation,
    private readonly options: FanOutOptions,
  ) {
    if (operation.step?.state !== 'pending') this.step = operation.step;
    operation.repeats = this.step !== undefined && !needsItems(this.step);
  }

  /** Returns when the step is sealed, or when a full queue has not accepted a whole page. */
  async send(items: Items<unknown>): Promise<Step> {
    const iterable =
      typeof items === 'object' && items !== null && (Symbol.iterator in items || Symbol.asyncIterator in items);
    if (!iterable)
      throw invalidField('items', `must be an array, an iterable or an async iterable, got ${shown(items)}`);
    if (!this.advance(0)) return this.step!;
    const isAsync = Symbol.asyncIterator in items || this.options.prepare;
    if (!(await (isAsync ? this.addAsync(items) : this.addSync(items)))) return this.step!;
    if (this.index < (this.step?.children ?? 0)) throw this.mismatch();
    if (!this.operation.repeats) await this.flush(true);
    return this.step!;
  }

  /** Avoids the promises that `for await` creates for each item. */
  private async addSync(items: Iterable<unknown>): Promise<boolean> {
    for (const item of this.guarded(items)) {
      if (!this.encode(item) && !(await this.flush(false))) return false;
      if (!this.append()) return false;
    }
    return true;
  }

  private async addAsync(items: Items<unknown>): Promise<boolean> {
    for await (const item of this.guardedAsync(items)) {
      const prepared = this.isStored ? undefined : this.options.prepare?.(item);
      if (!this.encode(item, prepared && (await prepared())) && !(await this.flush(false))) return false;
      if (!this.append()) return false;
    }
    return true;
  }

  /** Returns whether the item fits into the current page. */
  private encode(item: unknown, final?: TaskSpecInit): boolean {
    if (this.step?.sealed && this.index >= this.step.children) throw this.mismatch();
    const spec = this.options.specOf(item);
    this.fingerprint = crc32(spec.payload ?? '', this.fingerprint);
    if (this.index + 1 === this.step?.children && this.fingerprint !== this.step.fingerprint) throw this.mismatch();
    if (this.isStored) return true;
    this.item.pos = 0;
    encodeApplyStepRequestMap(this.item, { tasks: [final ?? spec], fingerprints: [this.fingerprint] });
    const room = Math.min(pageBytesMax, this.options.messageBytesMax) - overheadBytes - this.page.pos;
    return this.pageTasks === 0 || (this.pageTasks < pageTasksMax && this.item.pos <= room);
  }

  private append(): boolean {
    if (!this.isStored) {
      this.page.copy(this.item.buffer, 0, this.item.pos);
      this.pageTasks++;
    }
    return this.advance(1);
  }

  /** Returns false after the last item of a step that has failed before it was sealed. */
  private advance(count: number): boolean {
    this.index += count;
    if (this.index !== this.step?.children || this.step.sealed) return true;
    this.scheduler.onChecked(this.operation);
    return needsItems(this.step);
  }

  private get isStored(): boolean {
    return this.operation.repeats || this.index < (this.step?.nextOffset ?? 0);
  }

  /** Returns whether the broker wants more. */
  private async flush(last: boolean): Promise<boolean> {
    await this.scheduler.admit(this.operation);
    const { maxFailures } = this.options;
    encodeApplyStepRequestMap(this.page, { offset: this.index - this.pageTasks, last, maxFailures });
    this.step = await this.scheduler.journal.apply(this.operation.header, this.page.written());
    this.page.pos = this.pageTasks = 0;
    return needsItems(this.step) && this.step.nextOffset >= this.index;
  }

  private *guarded(items: Iterable<unknown>): Iterable<unknown> {
    try {
      yield* items;
    } catch (cause) {
      throw this.iteratorFailure(cause);
    }
  }

  private async *guardedAsync(items: Items<unknown>): AsyncIterable<unknown> {
    try {
      yield* items;
    } catch (cause) {
      throw this.iteratorFailure(cause);
    }
  }

  /** The handler must not see an error at an item that an earlier run has read. */
  private iteratorFailure(cause: unknown): Error {
    if (!this.operation.repeats && this.index >= (this.step?.children ?? 0)) return new ApplicationError(cause);
    return this.mismatch(`its items cannot be read again: ${reportError(cause, 512).message}`);
  }

  private mismatch(problem = 'its items differ from those of an earlier run'): Error {
    const remedy = 'restore them, and derive them from the payload or from the result of a step';
    return new WorkflowStopped('mismatch', this.operation.name, `${problem}; ${remedy}`);
  }
}

function needsItems(step: Step): boolean {
  return step.state === 'running' && !step.sealed;
}
