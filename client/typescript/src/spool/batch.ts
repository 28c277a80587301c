// Combines consecutive spool files in one call, in which each keeps its request id.
import { encodeEnqueueManyRequest, type SpoolContextInit } from '../gen/messages';
import { Writer } from '../wire';
import { sizeOf, type Directory } from './directory';
import { inGroups } from './files';
import { fromFile, type StoredRequest } from './format';

const bytesMax = 1 << 20;
/** EnqueueManyRequest.following */
const followingTag = (3 << 3) | 2;

export class Batch {
  private readonly writer = new Writer();
  private readonly taskTotals: number[];

  constructor(first: StoredRequest, spool: SpoolContextInit) {
    this.writer.copy(first.bytes);
    encodeEnqueueManyRequest(this.writer, { spool });
    this.taskTotals = [first.tasks];
  }

  get files(): number {
    return this.taskTotals.length;
  }

  get request(): Buffer {
    return this.writer.written();
  }

  /** Adds a prefix of `names`. An unreadable or invalid file ends it, and is reported when it starts a batch. */
  async extend(directory: Directory, names: readonly string[]): Promise<void> {
    let bytes = this.writer.pos;
    for (const group of inGroups(names.filter((name) => (bytes += sizeOf(name)) <= bytesMax))) {
      for (const file of await Promise.allSettled(group.map((name) => directory.read(name)))) {
        const next = file.status === 'fulfilled' && file.value !== undefined ? fromFile(file.value) : undefined;
        if (next === undefined || next.tasks === 0) return;
        this.writer.tag(followingTag);
        this.writer.bytes(next.bytes, 'following');
        this.taskTotals.push(this.taskTotals.at(-1)! + next.tasks);
      }
    }
  }

  /** The number of files that a successful call has delivered. */
  accepted(results: number): number {
    return Math.max(1, this.taskTotals.filter((total) => total <= results).length);
  }
}
