// Sends an enqueue to the broker, or else to the local disk. docs/internals/spool-format.md specifies the protocol.
import { randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { invalidField, PenstockError, shown } from '../errors';
import { checkNotExiting, setPending } from '../exit_warning';
import {
  encodeEnqueueManyRequest,
  type EnqueueManyRequestInit,
  type EnqueueResult,
  type TaskSpecInit,
} from '../gen/messages';
import type { CallOptions, Calls } from '../rpc/calls';
import type { ChannelOptions } from '../rpc/channel';
import { elapsed } from '../rpc/pause';
import { Stops } from '../rpc/stops';
import { toMillis } from '../span';
import { checkSpec } from '../task_spec';
import { hasCode, sharedDeadline } from '../upsert';
import { warn } from '../warnings';
import { Writer } from '../wire';
import { blockBytes, Directory } from './directory';
import { Drainer } from './drainer';
import { enqueueSerialized, toFile } from './format';
import { awaitHandover } from './handover';
import { Installation } from './installation';
import type { SpoolOptions, SpoolStatus } from './types';

/** Validates the client's options, of which at least one is set. */
export function openSpool(options: SpoolOptions, calls: Calls, connection: ChannelOptions): Spool {
  const { spoolDir, spoolMaxBytes = 1 << 30, spoolTimeout = 1000 } = options;
  if (spoolDir === undefined) throw invalidField('spoolDir', 'is required with spoolMaxBytes or spoolTimeout');
  if (typeof spoolDir !== 'string' || spoolDir === '') {
    throw invalidField('spoolDir', `must be the path of a directory, got ${shown(spoolDir)}`);
  }
  if (!Number.isInteger(spoolMaxBytes) || spoolMaxBytes < blockBytes) {
    throw invalidField('spoolMaxBytes', `must be an integer of at least ${blockBytes}, got ${shown(spoolMaxBytes)}`);
  }
  const timeout = toMillis(spoolTimeout, 'spoolTimeout');
  if (timeout < 1 || timeout > 60_000) {
    throw invalidField('spoolTimeout', `must be from 1 ms to 1 min, got ${shown(spoolTimeout)}`);
  }
  const directory = new Directory(resolve(spoolDir), spoolMaxBytes);
  const installation = new Installation(directory.path, connection.endpoints.map(({ text }) => text).join(','));
  return new Spool(directory, installation, new Drainer(directory, installation, connection), calls, timeout);
}

export class Spool {
  private closing: Promise<void> | undefined;
  private readonly stops = new Stops();
  /** The plain enqueues that wait for pending files. */
  private waiting = 0;
  private lastWait = Promise.resolve();

  constructor(
    private readonly directory: Directory,
    private readonly installation: Installation,
    readonly drainer: Drainer,
    private readonly calls: Calls,
    private readonly timeout: number,
  ) {}

  /** Resolves with undefined if the task was spooled. */
  async enqueue(spec: TaskSpecInit, { timeout, signal }: CallOptions): Promise<EnqueueResult | undefined> {
    checkNotExiting();
    signal?.throwIfAborted();
    if (this.closing) throw new PenstockError('CANCELLED', 'the client was closed; nothing was sent');
    checkSpec(spec, Infinity);
    // Both forms are serialized now, because the caller may reuse the payload's buffer.
    const id = randomBytes(16).toString('hex');
    const request = serialize({ requestId: id, tasks: [spec], spool: {} });
    const delay = toMillis(spec.delay ?? 0, 'delay');
    const runTime = new Date(Date.now() + delay);
    const tasks = [delay > 0 ? { ...spec, delay: undefined, runTime } : spec];
    const stored = serialize({ requestId: id, tasks, spooledFor: this.installation.endpoint });
    setPending(spec, true);
    try {
      const deadline = elapsed() + Math.min(timeout, this.timeout);
      await this.onDisk(awaitHandover(this.directory.path, (elapsed() + deadline) / 2));
      if (!(await this.onDisk(this.directory.hasPending()))) {
        const result = await this.send(request, { timeout: Math.max(1, deadline - elapsed()), signal });
        if (result !== undefined) return result;
      }
      await this.onDisk(this.directory.append(id, toFile(stored)));
      process.off('exit', this.checkFlushed).on('exit', this.checkFlushed);
      return undefined;
    } finally {
      setPending(spec, false);
    }
  }

  status(): Promise<SpoolStatus> {
    return this.onDisk(this.directory.status());
  }

  /** Whether a plain enqueue of these tasks could overtake earlier tasks with their FIFO keys. */
  precedes(specs: readonly TaskSpecInit[]): boolean {
    return specs.some(({ key }) => key) && (this.waiting > 0 || this.directory.hasOwnPending());
  }

  /** Calls `send` with the remaining time once this client's files are delivered, in the order of these calls. */
  afterPending(options: CallOptions, send: (options: CallOptions) => void): Promise<void> {
    const previous = this.lastWait;
    const wait = this.waitAndSend(previous, options, send);
    this.lastWait = Promise.allSettled([previous, wait]).then(() => undefined);
    return wait;
  }

  private async waitAndSend(
    previous: Promise<void>,
    options: CallOptions,
    send: (options: CallOptions) => void,
  ): Promise<void> {
    const remaining = sharedDeadline(options);
    this.waiting++;
    setPending(options, true);
    try {
      await this.stops.within(() => previous, options.timeout, options.signal);
      await this.drainer.flush(remaining(), () => !this.directory.hasOwnPending());
    } catch (error) {
      if (!(error instanceof PenstockError)) throw error;
      const problem = 'nothing was sent, because a FIFO key must not overtake spooled tasks; use enqueueOrSpool';
      throw new PenstockError(error.code, `${problem}: ${error.message}`, { cause: error });
    } finally {
      this.waiting--;
      setPending(options, false);
    }
    send(remaining());
  }

  close(): Promise<void> {
    return (this.closing ??= this.flushAndClose());
  }

  private async flushAndClose(): Promise<void> {
    // After a failed flush the files remain, which checkFlushed reports.
    await Promise.allSettled([this.drainer.flush({ timeout: this.timeout, signal: undefined })]);
    await this.drainer.close();
    process.off('exit', this.checkFlushed);
    this.checkFlushed();
  }

  private readonly checkFlushed = (): void => {
    if (!this.directory.hasOwnPending()) return;
    const { path } = this.directory;
    warn(
      'unflushed-spool',
      path,
      `spooled tasks stay in ${path} until another client or \`penstock spool flush\` delivers them; flush before closing if the disk does not outlive the process`,
    );
  };

  private async send(request: Buffer, options: CallOptions): Promise<EnqueueResult | undefined> {
    try {
      const { results, installation } = await this.calls.ask(enqueueSerialized, request, options);
      await this.installation.record(installation);
      return results[0];
    } catch (error) {
      if (hasCode(error, 'UNAVAILABLE') || hasCode(error, 'DEADLINE_EXCEEDED')) return undefined;
      throw error;
    }
  }

  private async onDisk<Value>(operation: Promise<Value>): Promise<Value> {
    try {
      return await operation;
    } catch (error) {
      throw this.directory.translate(error);
    }
  }
}

function serialize(request: EnqueueManyRequestInit): Buffer {
  const writer = new Writer();
  encodeEnqueueManyRequest(writer, request);
  return writer.written();
}
