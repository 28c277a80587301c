// Combines the output of a worker's runs into Emit requests, with one in flight per queue.
import type { EmitRequestInit, EmitResponse, OutputBatchInit, OutputBatchResult } from '../gen/messages';
import { setImmediate } from '../timers';
import type { Limits } from '../worker/protocol';
import { batchOverhead, requestRoom } from './sizes';

/** With `batchOverhead`, this also keeps a request below 10,000 batches. */
const requestBytesMax = 1 << 20;

export interface OutputBatch extends OutputBatchInit {
  queue: string;
  /** The size of its writes. */
  bytes: number;
}

interface Waiting {
  batch: OutputBatch;
  resolve: (result: OutputBatchResult) => void;
  reject: (error: unknown) => void;
}

export class OutputSender {
  /** A run submits one batch at a time, so the order of arrival is fair. */
  private readonly queues = new Map<string, Waiting[]>();

  constructor(
    private readonly emit: (request: EmitRequestInit) => Promise<EmitResponse>,
    private readonly limits: () => Limits,
  ) {}

  send(batch: OutputBatch): Promise<OutputBatchResult> {
    return new Promise((resolve, reject) => {
      const waiting = this.queues.get(batch.queue);
      if (waiting === undefined) void this.drain(batch.queue, [{ batch, resolve, reject }]);
      else waiting.push({ batch, resolve, reject });
    });
  }

  private async drain(queue: string, waiting: Waiting[]): Promise<void> {
    this.queues.set(queue, waiting);
    while (waiting.length > 0) {
      let room = Math.min(requestBytesMax, requestRoom(this.limits()));
      const end = waiting.findIndex(({ batch }, at) => (room -= batch.bytes + batchOverhead) < 0 && at > 0);
      const sent = waiting.splice(0, end < 0 ? waiting.length : end);
      try {
        const { results } = await this.emit({ queue, batches: sent.map(({ batch }) => batch) });
        sent.forEach(({ resolve }, at) => resolve(results[at]!));
      } catch (error) {
        for (const { reject } of sent) reject(error);
      }
      // Lets the runs of this request join the next one.
      await new Promise((resolve) => setImmediate(resolve));
    }
    this.queues.delete(queue);
  }
}
