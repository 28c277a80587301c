// Sends the children of a map in pages. Items that an earlier run has stored are only compared.
import { invalidField, shown } from '../errors';
import { encodeApplyStepRequestMap, type Step, type TaskSpecInit } from '../gen/messages';
import { specOf } from '../task_spec';
import type { NewTask } from '../task_types';
import { Writer } from '../wire';
import { reportError } from '../worker/error_report';
import type { ContextLinks } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';
import { prepareChild } from './children';
import { crc32 } from './crc32';
import { WorkflowStopped } from './errors';
import { ApplicationError, type Operation } from './operation';
import type { Items } from './types';

const pageTasksMax = 1000;
const pageBytesMax = 2 << 20;
/** Room for the other fields of the request. */
const overheadBytes = 1024;

export class FanOut {
  private readonly page = new Writer();
  private readonly item = new Writer();
  private index = 0;
  private fingerprint = 0;
  private step: Step | undefined;

  constructor(
    private readonly task: TaskContext,
    private readonly links: ContextLinks,
    private readonly operation: Operation,
    private readonly child: NewTask,
    private readonly maxFailures: number | undefined,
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
    let isReading = true;
    try {
      for await (const chunk of chunksOf(items)) {
        for (const payload of chunk) {
          isReading = false;
          const child = { ...this.child, payload };
          // The changes of enqueue middleware may differ between runs, so they are not part of the fingerprint.
          const final = this.task.descendants && !this.isStored && (await prepareChild(this.task, this.links, child)());
          const hasRoom = this.encode(child, final || undefined) || (await this.flush(false));
          isReading = true;
          if (!hasRoom) return this.step!;
          if (!this.isStored) this.page.copy(this.item.buffer, 0, this.item.pos);
          if (!this.advance(1)) return this.step!;
        }
      }
    } catch (error) {
      throw isReading ? this.iteratorFailure(error) : error;
    }
    if (this.index < (this.step?.children ?? 0)) throw this.mismatch();
    if (!this.operation.repeats) await this.flush(true);
    return this.step!;
  }

  /** Returns whether the item fits into the current page. */
  private encode(child: NewTask, final?: TaskSpecInit): boolean {
    if (this.step?.sealed && this.index >= this.step.children) throw this.mismatch();
    const spec = specOf(child, this.links.codecs);
    this.fingerprint = crc32(spec.payload ?? '', this.fingerprint);
    if (this.index + 1 === this.step?.children && this.fingerprint !== this.step.fingerprint) throw this.mismatch();
    if (this.isStored) return true;
    this.item.pos = 0;
    encodeApplyStepRequestMap(this.item, { tasks: [final ?? spec], fingerprints: [this.fingerprint] });
    const room = Math.min(pageBytesMax, this.links.limits.message) - overheadBytes - this.page.pos;
    return this.page.pos === 0 || (this.index - (this.step?.nextOffset ?? 0) < pageTasksMax && this.item.pos <= room);
  }

  /** Returns false after the last item of a step that has failed before it was sealed. */
  private advance(count: number): boolean {
    this.index += count;
    if (this.index !== this.step?.children || this.step.sealed) return true;
    this.task.scheduler!.onChecked(this.operation);
    return needsItems(this.step);
  }

  private get isStored(): boolean {
    return this.operation.repeats || this.index < (this.step?.nextOffset ?? 0);
  }

  /** Returns whether the broker wants more. */
  private async flush(last: boolean): Promise<boolean> {
    await this.task.scheduler!.admit(this.operation);
    encodeApplyStepRequestMap(this.page, { offset: this.step?.nextOffset, last, maxFailures: this.maxFailures });
    this.step = await this.task.scheduler!.journal.apply(this.operation.header, this.page.written());
    this.page.pos = 0;
    return needsItems(this.step) && this.step.nextOffset >= this.index;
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

/** A synchronous iterable is one chunk, which avoids a promise for each item. */
async function* chunksOf(items: Items<unknown>): AsyncIterable<Iterable<unknown>> {
  if (Symbol.asyncIterator in items) for await (const item of items) yield [item];
  else yield items;
}

function needsItems(step: Step): boolean {
  return step.state === 'running' && !step.sealed;
}
