// Sends the checkpoints of one run, each with the follow-up tasks before it.
import { invalidField, PenstockError, shown } from '../errors';
import { requestRoom, sizeOf, type SizedWrite } from '../output/sizes';
import { scopes } from '../steps/scope';
import type { ContextLinks } from './protocol';
import type { TaskContext } from './task_context';

const followUpBytesMax = 1 << 20;
/** A task that is decoded and encoded again also has its empty fields. */
const followUpOverhead = 48;
/** A progress report shares its message with the checkpoint. */
const progressBytes = 1024;

interface Checkpoint {
  state: Uint8Array;
  followUps: number;
  /** Resolves when the follow-up tasks have passed the enqueue middleware. */
  ready?: Promise<void>;
}

export class Checkpoints {
  private last: Checkpoint | undefined;

  constructor(
    private readonly task: TaskContext,
    private readonly links: ContextLinks,
  ) {}

  get pending(): Promise<void> | undefined {
    return this.last?.ready;
  }

  /** `followUps` includes those in enqueue middleware. `inSteps`: the body of a step has enqueued a task. */
  save(given: string | Uint8Array, followUps: number, inSteps: boolean): void {
    const { task } = this;
    const checkpoint: Checkpoint = { state: this.toState(given), followUps };
    if (task.hasEnded) return;
    const stored = this.last?.followUps ?? task.delivery.followUps.length;
    if (task.hasCalledStep && (inSteps || followUps > stored)) {
      throw new PenstockError(
        'FAILED_PRECONDITION',
        'a checkpoint cannot store the follow-up tasks of a handler with steps, because a replay would add them again; enqueue them after the last checkpoint, or use steps instead of checkpoints',
      );
    }
    this.checkSize(checkpoint);
    const { pendingFollowUps: pending } = task;
    if (pending?.length) {
      scopes.run({}, () => {
        checkpoint.ready = Promise.all(pending.splice(0)).then(() => this.checkSize(checkpoint));
        pending.push(checkpoint.ready);
      });
    }
    this.last = checkpoint;
    if (this.sendWithOutput()) return;
    if (checkpoint.ready === undefined) return this.sendWithSession(checkpoint);
    // The executor fails the attempt with an error of `ready`.
    scopes.run(
      {},
      () =>
        void checkpoint.ready!.then(
          () => this.sendWithSession(checkpoint),
          () => undefined,
        ),
    );
  }

  /** Returns false if there is no checkpoint or no output, or if the checkpoint does not fit into a request. */
  sendWithOutput(): boolean {
    const { last } = this;
    const { output } = this.task;
    if (output === undefined || last === undefined || last.state.length > requestRoom(this.links.limits)) return false;
    output.saveCheckpoint(last.ready ? scopes.run({}, () => this.whenReady(last)) : this.toWrite(last));
    return true;
  }

  private whenReady(checkpoint: Checkpoint): Promise<SizedWrite> {
    const write = checkpoint.ready!.then(() => this.toWrite(checkpoint));
    // The output may drop it unread. The executor fails the attempt with an error of `ready`.
    write.catch(() => undefined);
    return write;
  }

  private sendWithSession({ state, followUps }: Checkpoint): void {
    const { task } = this;
    if (task.hasEnded) return;
    this.links.tell({
      kind: 'checkpoint',
      index: task.index,
      checkpoint: state,
      followUps: task.followUps?.takeUnreported(followUps),
    });
  }

  private toWrite({ state, followUps }: Checkpoint): SizedWrite {
    const write = { checkpoint: state, followUps: this.task.followUps?.first(followUps) };
    return { write, size: sizeOf(write) + this.bytesOf(followUps) + followUps * followUpOverhead };
  }

  private bytesOf(followUps: number): number {
    return this.task.followUps?.sizeOfFirst(followUps) ?? 0;
  }

  private checkSize({ state, followUps }: Checkpoint): void {
    const size = this.bytesOf(followUps);
    const room = requestRoom(this.links.limits) - progressBytes - state.length - followUps * followUpOverhead;
    const max = Math.max(0, Math.min(followUpBytesMax, room));
    if (size <= max) return;
    const problem = `a checkpoint can store at most ${max} bytes of follow-up tasks, got ${size}; enqueue them after the last checkpoint, or with a client`;
    throw new PenstockError('RESOURCE_EXHAUSTED', problem, { limit: 'followUps' });
  }

  private toState(given: string | Uint8Array): Uint8Array {
    if (typeof given !== 'string' && !(Array.isArray(given) || 'byteLength' in (Object(given) as object))) {
      throw invalidField('checkpoint', `must be a string or a Uint8Array, got ${shown(given)}; use JSON.stringify`);
    }
    const state = typeof given === 'string' ? Buffer.from(given) : new Uint8Array(given);
    const max = this.links.limits.checkpoint;
    if (state.length <= max) return state;
    const problem = `must be at most ${max} bytes (the broker's limits.checkpoint), got ${state.length}; store large data with task.attach, and save the returned TaskFile`;
    throw invalidField('checkpoint', problem, { limit: 'limits.checkpoint' });
  }
}
