// Delivers the files of a spool in order.
import { PenstockError, type ErrorCode } from '../errors';
import { Calls, gone, type CallOptions } from '../rpc/calls';
import { Channel, type ChannelOptions } from '../rpc/channel';
import { elapsed } from '../rpc/pause';
import { OutdatedBroker } from '../rpc/protocol';
import { Stops } from '../rpc/stops';
import { clearTimeout, setTimeout, settlesWithin } from '../timers';
import { Batch } from './batch';
import type { Directory } from './directory';
import { enqueueSerialized, fromFile } from './format';
import { Handover } from './handover';
import type { Installation } from './installation';
import { DrainLock } from './lock';

const passInterval = 1000;
const flushInterval = 100;
const callTimeout = 10_000;
const closeGrace = 1000;
const batchFilesMax = 1000;
const batchGrowth = 8;
const rejections = ['INVALID_ARGUMENT', 'FAILED_PRECONDITION', 'NOT_FOUND', 'ALREADY_EXISTS', 'OUT_OF_RANGE'];
const unreachable = ['UNAVAILABLE', 'DEADLINE_EXCEEDED'];
const transient = [...unreachable, 'RESOURCE_EXHAUSTED'];

/** Keeps the process alive only during a pass. */
export class Drainer {
  private closed = false;
  private readonly lock: DrainLock;
  private readonly stops = new Stops();
  private timer: NodeJS.Timeout | undefined;
  private running: Promise<boolean> | undefined;
  private calls: Calls | undefined;
  private lastCode: ErrorCode | undefined;

  constructor(
    private readonly directory: Directory,
    private readonly installation: Installation,
    private readonly connection: ChannelOptions,
  ) {
    this.lock = new DrainLock(directory.path);
    this.schedule(0);
  }

  /** Ends when the spool is empty, or earlier if `isEnough`. */
  async flush({ timeout, signal }: CallOptions, isEnough = (): boolean => false): Promise<void> {
    const deadline = elapsed() + timeout;
    let reason = 'a delivery is in progress';
    do {
      if (isEnough()) return;
      let pause = flushInterval;
      try {
        if (await this.stops.within(() => this.pass(), deadline - elapsed(), signal)) return;
      } catch (error) {
        if (!(error instanceof PenstockError) || !transient.includes(error.code)) throw error;
        if (elapsed() < deadline) reason = error.message;
        pause = Math.max(pause, error.retryAfter ?? 0);
      }
      await this.stops.sleep(Math.min(pause, deadline - elapsed()), signal);
    } while (elapsed() < deadline);
    throw new PenstockError('DEADLINE_EXCEEDED', `the spool ${this.directory.path} still has pending tasks: ${reason}`);
  }

  /** Lets a delivery in flight finish, because the next client would send its files again. */
  async close(): Promise<void> {
    this.closed = true;
    clearTimeout(this.timer);
    this.stops.close(gone());
    const { running } = this;
    if (running === undefined || (await settlesWithin(running, closeGrace))) return;
    this.calls?.close();
    await Promise.allSettled([running]);
  }

  private schedule(delay: number): void {
    if (!this.closed) this.timer = setTimeout(() => void this.passInBackground(), delay).unref();
  }

  private async passInBackground(): Promise<void> {
    try {
      await this.pass();
      this.lastCode = undefined;
    } catch (error) {
      const { code, message } = error as PenstockError;
      if (code !== this.lastCode && !this.closed) {
        console.error(`penstock: cannot deliver the spool ${this.directory.path} yet: ${code}: ${message}`);
      }
      this.lastCode = code;
    }
    this.schedule(passInterval);
  }

  /** Returns whether it left the spool empty. It does nothing while another pass runs. */
  private async pass(): Promise<boolean> {
    if (this.running !== undefined) return false;
    try {
      this.running = this.deliverAll();
      return await this.running;
    } catch (error) {
      throw this.directory.translate(error);
    } finally {
      this.running = undefined;
    }
  }

  private async deliverAll(): Promise<boolean> {
    await this.directory.removeAbandoned();
    if (!(await this.directory.hasPending())) return true;
    if (!this.lock.acquire()) return false;
    // Each pass has its own connection, so that no attempt to connect outlives it.
    const channel = new Channel(this.connection);
    // In a cluster, a slow handshake takes several rounds. Otherwise the next pass is the retry.
    const calls = (this.calls = new Calls(channel, !channel.route.inCluster));
    const handover = new Handover(this.directory.path);
    let limit = 1;
    try {
      for (let refilled = false; await this.directory.hasPending(); refilled = true) {
        const names = await this.directory.deliverable();
        for (let done = 0; done < names.length;) {
          if (this.closed) return false;
          await this.lock.refresh();
          const count = await this.deliver(calls, names.slice(done, done + limit));
          done += count;
          limit = Math.max(1, Math.min(count * batchGrowth, batchFilesMax));
        }
        if (refilled && names.length <= batchFilesMax) await handover.holdProducers();
      }
      return true;
    } finally {
      channel.close();
      this.lock.release();
      await handover.end();
    }
  }

  /** Returns how many of the files are no longer pending. After 0, the first must be sent alone. */
  private async deliver(calls: Calls, names: readonly string[]): Promise<number> {
    const name = names[0]!;
    const file = await this.directory.read(name);
    if (file === undefined) return 1;
    const first = fromFile(file);
    if (first === undefined) {
      await this.directory.setAside(name, 'DATA_LOSS: the file is corrupt');
      return 1;
    }
    const batch = new Batch(first, {
      endpoint: this.installation.endpoint,
      installation: await this.installation.read(),
    });
    await batch.extend(this.directory, names.slice(1));
    let count: number;
    try {
      const { results, installation } = await calls.ask(enqueueSerialized, batch.request, { timeout: callTimeout });
      await this.installation.record(installation);
      count = batch.accepted(results.length);
    } catch (error) {
      if (!(error instanceof PenstockError) || unreachable.includes(error.code)) throw error;
      // The files wait for its upgrade.
      if (error instanceof OutdatedBroker) throw error;
      // The cause may be a later file, or the size of the call.
      if (batch.files > 1) return 0;
      if (!isPermanent(error)) throw error;
      await this.directory.setAside(name, `${error.code}: ${error.message}`);
      return 1;
    }
    await this.directory.remove(names.slice(0, count));
    return count;
  }
}

function isPermanent({ code, retryAfter }: PenstockError): boolean {
  return rejections.includes(code) || (code === 'RESOURCE_EXHAUSTED' && retryAfter === undefined);
}
