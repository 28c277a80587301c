// Sends the children of a map in pages, skipping those that an earlier run has stored.
import { invalidField, shown } from '../errors';
import { encodeApplyStepRequestMap, type Step, type TaskSpecInit } from '../gen/messages';
import { Writer } from '../wire';
import type { PreparedChild } from './children';
import { crc32 } from './crc32';
import type { Journal } from './journal';
import { ApplicationError, type Operation } from './operation';
import type { Items } from './types';

const pageTasksMax = 1000;
const pageBytesMax = 2 << 20;
/** Room for the other fields of the request. */
const overheadBytes = 1024;

export interface FanOutOptions {
  header: Operation['header'];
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

  constructor(
    private readonly journal: Journal,
    private step: Step | undefined,
    private readonly options: FanOutOptions,
  ) {}

  /** Returns when the step is sealed, or when a full queue has not accepted a whole page. */
  async send(items: Items<unknown>): Promise<Step> {
    const iterable =
      typeof items === 'object' && items !== null && (Symbol.iterator in items || Symbol.asyncIterator in items);
    if (!iterable)
      throw invalidField('items', `must be an array, an iterable or an async iterable, got ${shown(items)}`);
    const accepted =
      Symbol.asyncIterator in items || this.options.prepare ? await this.addAsync(items) : await this.addSync(items);
    if (!accepted) return this.step!;
    if (this.index < (this.step?.children ?? 0)) throw changedItems();
    await this.flush(true);
    return this.step!;
  }

  /** Avoids the promises that `for await` creates for each item. */
  private async addSync(items: Iterable<unknown>): Promise<boolean> {
    for (const item of guarded(items)) {
      if (!this.encode(item) && !(await this.flush(false))) return false;
      this.append();
    }
    return true;
  }

  private async addAsync(items: Items<unknown>): Promise<boolean> {
    for await (const item of guardedAsync(items)) {
      const prepared = this.isStored ? undefined : this.options.prepare?.(item);
      if (!this.encode(item, prepared && (await prepared())) && !(await this.flush(false))) return false;
      this.append();
    }
    return true;
  }

  /** Returns whether the item fits into the current page. */
  private encode(item: unknown, final?: TaskSpecInit): boolean {
    const spec = this.options.specOf(item);
    this.fingerprint = crc32(spec.payload ?? '', this.fingerprint);
    if (this.index + 1 === this.step?.children && this.fingerprint !== this.step.fingerprint) throw changedItems();
    if (this.isStored) return true;
    this.item.pos = 0;
    encodeApplyStepRequestMap(this.item, { tasks: [final ?? spec], fingerprints: [this.fingerprint] });
    const room = Math.min(pageBytesMax, this.options.messageBytesMax) - overheadBytes - this.page.pos;
    return this.pageTasks === 0 || (this.pageTasks < pageTasksMax && this.item.pos <= room);
  }

  private append(): void {
    if (!this.isStored) {
      this.page.copy(this.item.buffer, 0, this.item.pos);
      this.pageTasks++;
    }
    this.index++;
  }

  private get isStored(): boolean {
    return this.index < (this.step?.nextOffset ?? 0);
  }

  /** Returns whether the broker wants more. */
  private async flush(last: boolean): Promise<boolean> {
    const { header, maxFailures } = this.options;
    encodeApplyStepRequestMap(this.page, { offset: this.index - this.pageTasks, last, maxFailures });
    this.step = await this.journal.apply(header, this.page.written());
    this.page.pos = this.pageTasks = 0;
    return needsItems(this.step) && this.step.nextOffset >= this.index;
  }
}

export function needsItems(step: Step): boolean {
  return step.state === 'running' && !step.sealed;
}

function changedItems(): Error {
  return invalidField(
    'items',
    'differ from those of an earlier run; derive them from the payload or from stored steps',
  );
}

function* guarded(items: Iterable<unknown>): Iterable<unknown> {
  try {
    yield* items;
  } catch (cause) {
    throw new ApplicationError(cause);
  }
}

async function* guardedAsync(items: Items<unknown>): AsyncIterable<unknown> {
  try {
    yield* items;
  } catch (cause) {
    throw new ApplicationError(cause);
  }
}
