// The writes of one run that the broker has not acknowledged. They are sent in order, one batch at a time.
import { PenstockError } from '../errors';
import type { Delivery, OutputWriteInit, ReplayPoint } from '../gen/messages';
import { scopes } from '../steps/scope';
import { performance } from '../timers';
import { noBytes } from '../wire';
import type { ContextLinks } from '../worker/protocol';
import { countItems, requestRoom, sizeOf, type SizedWrite } from './sizes';

export const bufferBytes = 256 << 10;
const failureCodes = { stale_lease: 'ABORTED', invalid: 'INVALID_ARGUMENT', too_large: 'RESOURCE_EXHAUSTED' } as const;

interface Entry extends SizedWrite {
  id: number;
  /** Replaces `write`, which only holds the place. */
  pending: Promise<SizedWrite> | undefined;
}

export interface BufferEvents {
  onAcknowledged: () => void;
  /** The failed write and all later ones have been dropped. */
  onFailure: (error: Error) => void;
}

export class OutputBuffer {
  bytes = 0;
  /** When the batch in flight was submitted. */
  sentAt = 0;
  /** The broker already has the items up to this point. */
  kept: ReplayPoint | undefined;
  private unsent: Entry[] = [];
  private readonly flushes: { through: number; resolve: () => void }[] = [];
  private unconfirmedItems = 0;
  private lastId = 0;
  private offset = 0;
  private sending = false;
  private closed = false;

  constructor(
    private readonly delivery: Delivery,
    private readonly links: ContextLinks,
    private readonly events: BufferEvents,
  ) {}

  /** Later writes wait for a checkpoint that is not ready. */
  addCheckpoint(checkpoint: SizedWrite | Promise<SizedWrite>): void {
    if (!(checkpoint instanceof Promise)) return this.add(checkpoint.write, checkpoint.size);
    this.add({ checkpoint: noBytes }, undefined, checkpoint);
  }

  add(write: OutputWriteInit, size = sizeOf(write), pending?: Promise<SizedWrite>): void {
    if (this.closed) return;
    if (write.checkpoint !== undefined) this.dropUnsentCheckpoint();
    this.unsent.push({ id: ++this.lastId, write, size, pending });
    this.bytes += size;
    if (write.json !== undefined) this.unconfirmedItems++;
    if (!this.sending) void scopes.run({}, () => this.drain());
  }

  /** Resolves when the writes so far are stored or dropped. Later writes do not delay it. */
  async flush(): Promise<void> {
    if (this.bytes > 0) await new Promise<void>((resolve) => this.flushes.push({ through: this.lastId, resolve }));
  }

  /** The lease is gone, so nothing more can be stored. */
  close(): void {
    const fields = { taskId: this.delivery.taskId, items: this.unconfirmedItems };
    const message = `task ${fields.taskId}: discarding ${fields.items} unconfirmed output items after a run timeout, shutdown or lost lease`;
    if (!this.closed && fields.items > 0) this.links.logger?.warn(fields, message);
    this.closed = true;
    this.clear();
  }

  /** Checkpoints have no back pressure, so a new one replaces its predecessor. */
  private dropUnsentCheckpoint(): void {
    const at = this.unsent.findLastIndex(({ write }) => write.checkpoint !== undefined);
    if (at >= 0) this.bytes -= this.unsent.splice(at, 1)[0]!.size;
  }

  private async drain(): Promise<void> {
    const { taskId, fencingToken, spec } = this.delivery;
    this.sending = true;
    try {
      while (this.unsent.length > 0) {
        if (this.unsent[0]!.pending !== undefined) {
          await this.resolveEntry(this.unsent[0]!);
          continue;
        }
        const entries = this.takeBatch();
        const bytes = entries.reduce((sum, { size }) => sum + size, 0);
        const writes = entries.map(({ write }) => write);
        this.sentAt = performance.now();
        const sent = this.links.reports.emit({
          queue: spec!.queue,
          taskId,
          fencingToken,
          offset: this.offset,
          writes,
          bytes,
        });
        if (sent !== undefined) {
          const { failure, message, nextOffset, kept } = await sent;
          if (this.closed) return;
          this.offset = nextOffset;
          this.kept = kept;
          if (failure !== undefined)
            throw new PenstockError(failureCodes[failure], `cannot store the output: ${message}`);
        }
        this.bytes -= bytes;
        this.unconfirmedItems -= countItems(writes);
        this.resolveFlushes(entries.at(-1)!.id);
        this.events.onAcknowledged();
      }
    } catch (error) {
      this.clear();
      this.events.onFailure(error as Error);
    } finally {
      this.sending = false;
    }
  }

  private async resolveEntry(entry: Entry): Promise<void> {
    const ready = await entry.pending!;
    if (this.unsent[0] !== entry) return;
    this.bytes += ready.size - entry.size;
    Object.assign(entry, ready, { pending: undefined });
  }

  private takeBatch(): Entry[] {
    let room = Math.min(bufferBytes, requestRoom(this.links.limits));
    const end = this.unsent.findIndex(
      ({ size, pending }, at) => ((room -= size) < 0 || pending !== undefined) && at > 0,
    );
    return this.unsent.splice(0, end < 0 ? this.unsent.length : end);
  }

  private clear(): void {
    this.unsent = [];
    this.bytes = 0;
    this.resolveFlushes(this.lastId);
  }

  private resolveFlushes(through: number): void {
    while (this.flushes.length > 0 && this.flushes[0]!.through <= through) this.flushes.shift()!.resolve();
  }
}
