// Implements `task.open`, `task.download` and `task.attach` for one run.
import { invalidField, PenstockError, shown } from '../errors';
import { Receipt } from '../output/receipt';
import type { Scope } from '../steps/scope';
import { hasCode } from '../upsert';
import type { ContextLinks } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';
import { linkSignal, type FileCalls } from './calls';
import { downloadTo } from './destination';
import { openStored, type FileSelector } from './download';
import { asStoredFile, checkFileName, selectFile, toTaskFile } from './handle';
import { markPermanent } from './permanent';
import { abandon, toDraft, type DraftFile } from './source';
import type { FileDestination, OpenedFile, TaskFile } from './types';
import { Uploads } from './upload';

interface Attachment {
  name: string;
  source: unknown;
  contentType: string | undefined;
}

export class RunFiles {
  private readonly stop = new AbortController();
  /** The calls of `attach` in flight, each with the body that made it. */
  private readonly pending = new Map<Promise<void>, Scope | undefined>();
  /** The errors of `attach` that have not reached the handler. */
  private readonly unseen = new Map<Error, Scope | undefined>();

  constructor(
    private readonly task: TaskContext,
    private readonly links: ContextLinks,
  ) {
    linkSignal(task.signal, this.stop);
  }

  async open(file: string | TaskFile): Promise<OpenedFile> {
    const content = await this.openStored(file, this.stop.signal);
    // An unhandled 'error' event would end the worker's process, even for a stream that the handler has left behind.
    return content.on('error', (err) => {
      if (content.listenerCount('error') > 1 || this.stop.signal.aborted) return;
      const problem = `cannot read the file '${content.file.name}', and its stream has no error listener; use pipeline()`;
      this.links.logger?.error({ taskId: this.task.id, err }, `task ${this.task.id} ${problem}`);
    });
  }

  download(file: string | TaskFile, destination: FileDestination): Promise<TaskFile> {
    return downloadTo(destination, (signal) => this.openStored(file, signal), this.stop.signal);
  }

  /** `body` is the scope of the `run` step that calls it. */
  attach(attachment: Attachment, body: Scope | undefined): Promise<TaskFile> {
    const receipt = new Receipt<TaskFile>((error) => this.unseen.delete(error));
    const settled: Promise<void> = this.store(attachment, body)
      .then(receipt.resolve, (error: unknown) => {
        this.unseen.set(error as Error, body);
        receipt.reject(error as Error);
        abandon(attachment.source, error as Error);
      })
      .then(() => void this.pending.delete(settled));
    this.pending.set(settled, body);
    return receipt.promise;
  }

  /** Waits for the files that a step's body has not awaited. Rejects if one of them is missing. */
  async flushStep(body: Scope): Promise<void> {
    const error = await this.flush((owner) => owner === body);
    if (error !== undefined) throw error;
  }

  /** Ends the run's transfers. Returns the error that replaces the handler's result, if any. */
  async finish(returned: boolean): Promise<Error | undefined> {
    const error = returned ? await this.flush((owner) => !owner?.failed) : undefined;
    this.stop.abort(this.late('its run'));
    return error;
  }

  private async flush(includes: (owner: Scope | undefined) => boolean): Promise<Error | undefined> {
    for (const [settled, owner] of this.pending) if (includes(owner)) await settled;
    return [...this.unseen].find(([, owner]) => includes(owner))?.[0];
  }

  private async openStored(file: string | TaskFile, signal: AbortSignal): Promise<OpenedFile> {
    this.checkRunning();
    const { taskId, fencingToken } = this.task.delivery;
    return openStored(this.calls, { taskId, fencingToken, ...this.selectorOf(file) }, signal);
  }

  private selectorOf(file: string | TaskFile): FileSelector {
    if (asStoredFile(file) !== undefined) return selectFile(file);
    if (typeof file !== 'string')
      throw markPermanent(invalidField('file', `must be the name of an input or a TaskFile, got ${shown(file)}`));
    const inputs = this.task.delivery.spec!.files;
    if (inputs.some(({ name }) => name === file)) return { name: file, input: true };
    const names = inputs.map(({ name }) => `'${name}'`).join(', ') || 'none';
    const problem = `task ${this.task.id} has no input file '${file}'; its input files: ${names}`;
    throw markPermanent(new PenstockError('NOT_FOUND', problem));
  }

  private async store(attachment: Attachment, body: Scope | undefined): Promise<TaskFile> {
    this.checkRunning(body);
    const { taskId, fencingToken } = this.task.delivery;
    const draft = draftOf(attachment);
    const uploads = new Uploads(this.calls, this.stop.signal);
    try {
      const target = { queue: this.task.queue, taskId, fencingToken };
      const file = draft.content
        ? await uploads.upload(draft, await draft.content.inspect(), target)
        : asStoredFile(draft)!;
      await this.task.flushCheckpoint();
      // The step's next attempt may have started.
      if (body?.failed) this.checkRunning(body);
      await this.calls('attach', { taskId, fencingToken, file, step: body?.operation!.name }, this.stop.signal);
      return toTaskFile(file);
    } catch (error) {
      await uploads.abort();
      throw error;
    }
  }

  private readonly calls: FileCalls = async (method, request, signal) => {
    try {
      signal.throwIfAborted();
      return await this.links.files(method, request, signal);
    } catch (error) {
      if (hasCode(error, 'ABORTED') && !this.task.hasEnded) this.task.cancel('lease_lost');
      signal.throwIfAborted();
      const isPermanent = hasCode(error, 'INVALID_ARGUMENT') || (method === 'read' && hasCode(error, 'NOT_FOUND'));
      throw isPermanent ? markPermanent(error) : error;
    }
  };

  private checkRunning(body?: Scope): void {
    if (body?.failed || body?.returned) throw this.late(`the body of step ${body.operation!.name}`);
    if (this.task.hasEnded) throw this.late('its run');
    this.stop.signal.throwIfAborted();
  }

  private late(what: string): PenstockError {
    const problem = `the handler used a file after ${what} had ended; await the work that uses it`;
    return new PenstockError('FAILED_PRECONDITION', problem);
  }
}

function draftOf({ name, source, contentType }: Attachment): DraftFile {
  try {
    checkFileName(name, 'name');
    const draft = toDraft(name, source, 'source');
    return { ...draft, contentType: contentType ?? draft.contentType };
  } catch (error) {
    throw markPermanent(error);
  }
}
