// The broker's rules for files, in memory, for TestQueue and fakeTask.
import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { types } from 'node:util';
import { invalidField, PenstockError, shown } from '../errors';
import type { FileCalls, FileMethod, FileRequest, FileResponse } from '../files/calls';
import { byName, checkFileName, toTaskFile } from '../files/handle';
import { filesMax } from '../files/inputs';
import { asPath, unwrap } from '../files/source';
import type * as api from '../gen/messages';
import { toMillis } from '../span';
import type { Wide } from '../wire';
import { contentTypeOf } from './content_types';
import type { RecordedFile } from './recorded';

const fileBytesMax = 256 << 20;
const partSize = 1 << 20;

interface Content {
  /** In order, because one upload's requests arrive in order. */
  parts: Buffer[];
  size: number;
  belongsToTask: boolean;
  /** As its upload has returned it. */
  file?: api.TaskFile;
}

interface FilesOfTask {
  inputs: readonly api.TaskFile[];
  /** They are outputs once the task is completed. */
  attached: Map<string, api.TaskFile>;
  /** Those that a checkpoint keeps for the next attempt. */
  kept: Map<string, api.TaskFile>;
  /** Of the running attempt. */
  token: Wide | undefined;
  finished: boolean;
}

export class FileStore {
  private readonly contents = new Map<string, Content>();
  private readonly tasks = new Map<string, FilesOfTask>();
  private readonly methods: { [Name in FileMethod]: (request: FileRequest<Name>) => FileResponse<Name> } = {
    upload: (request) => this.upload(request),
    abort: (request) => this.abort(request),
    attach: (request) => this.attach(request),
    read: (request) => this.read(request),
    link: (request) => this.link(request),
  };

  /** `resolve` replaces the uid of an outbox row with its task's ID. */
  constructor(private readonly resolve = (id: string): string => id) {}

  readonly calls: FileCalls = (method, request, signal) =>
    new Promise((resolve) => {
      signal.throwIfAborted();
      resolve(this.methods[method](request));
    });

  /** Stores a source that can be read synchronously. */
  add(name: string, given: unknown): api.TaskFile {
    const field = `files.${name}`;
    const { source, contentType } = unwrap(given, field);
    const path = asPath(source, field);
    const data = path === undefined ? source : readFileSync(path);
    if (!types.isUint8Array(data)) throw invalidField(field, `must be a path or a Uint8Array, got ${shown(source)}`);
    return this.upload({ name, contentType, data, sha256: createHash('sha256').update(data).digest('hex') }).file!;
  }

  checkExist(files: readonly api.TaskFileInit[], field: string): void {
    const missing = files.find(({ fileId }) => !this.contents.has(fileId!));
    if (missing !== undefined) throw invalidField(field, `the file '${missing.name}' does not exist`);
    if (new Set(files.map(({ name }) => name)).size < files.length)
      throw invalidField(field, 'must have distinct names');
  }

  addTask(id: string, inputs: readonly api.TaskFile[]): void {
    for (const { fileId } of inputs) this.contents.get(fileId)!.belongsToTask = true;
    this.tasks.set(id, { inputs, attached: new Map(), kept: new Map(), token: undefined, finished: false });
  }

  onStart(id: string, token: Wide): void {
    this.tasks.get(id)!.token = token;
  }

  onCheckpoint(id: string): void {
    const task = this.tasks.get(id)!;
    task.kept = new Map(task.attached);
  }

  /** An attempt has ended, and left the task in `state`. Returns the task's outputs. */
  onEnd({ taskId, state, spec, result }: api.Task): api.TaskFile[] {
    const task = this.tasks.get(taskId)!;
    task.token = undefined;
    task.finished = state === 'completed' || state === 'dead';
    if (state !== 'completed') {
      task.attached = new Map(task.finished ? [] : task.kept);
      return [];
    }
    for (const file of task.inputs)
      if (result.includes(file.fileId) && !task.attached.has(file.name)) task.attached.set(file.name, file);
    if (!spec!.keepInput) task.inputs = [];
    return this.attachedTo(taskId);
  }

  attachedTo(id: string): api.TaskFile[] {
    return [...this.tasks.get(id)!.attached.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  toRecorded(files: readonly api.TaskFile[]): Readonly<Record<string, RecordedFile>> {
    this.checkExist(files, 'files');
    return byName(files.map((file) => ({ ...toTaskFile(file), data: this.dataOf(file) })));
  }

  private upload(request: api.UploadFileRequestInit): api.UploadFileResponse {
    const { name, fileId = randomUUID(), sha256 = '', sizeHint = 0, data = '' } = request;
    checkFileName(name, 'name');
    if (request.taskId !== undefined) this.running(request);
    const content: Content = this.contents.get(fileId) ?? { parts: [], size: 0, belongsToTask: false };
    if (Math.max(sizeHint, content.size + data.length) > fileBytesMax) {
      this.contents.delete(fileId);
      const problem = `the file '${name}' exceeds the limit of ${fileBytesMax} bytes (limits.file)`;
      throw new PenstockError('INVALID_ARGUMENT', problem, { limit: 'limits.file' });
    }
    content.parts.push(Buffer.from(data));
    content.size += data.length;
    this.contents.set(fileId, content);
    const contentType = request.contentType || contentTypeOf(name);
    content.file = { name, contentType, size: content.size, sha256, fileId };
    return { file: content.file, partSize };
  }

  private abort({ fileId = '' }: api.AbortUploadRequestInit): api.AbortUploadResponse {
    if (!this.contents.get(fileId)?.belongsToTask) this.contents.delete(fileId);
    return {};
  }

  private attach(request: api.AttachFileRequestInit): api.AttachFileResponse {
    const { attached } = this.running(request);
    const file = request.file as api.TaskFile;
    this.checkExist([file], 'file');
    if (attached.size === filesMax && !attached.has(file.name))
      throw invalidField('file', `a task can have at most ${filesMax} output files`);
    this.contents.get(file.fileId)!.belongsToTask = true;
    attached.set(file.name, file);
    return {};
  }

  private read(request: api.ReadFileRequestInit): api.ReadFileResponse {
    const { offset = 0, length = partSize } = request;
    const file = this.select(request);
    return { file, data: Buffer.from(this.dataOf(file).subarray(offset, offset + length)) };
  }

  private select(request: api.ReadFileRequestInit): api.TaskFile {
    const { taskId = '', name, fileId, input } = request;
    const isHandler = request.fencingToken !== undefined;
    const task = isHandler ? this.running(request) : this.find(taskId);
    const outputs = task.finished ? [...task.attached.values()] : [];
    const byId = [...outputs, ...task.inputs].filter((each) => each.fileId === fileId);
    const named = input ? task.inputs : outputs;
    const file =
      fileId === undefined
        ? named.find((each) => each.name === name)
        : (byId.find((each) => each.name === name) ??
          byId[0] ??
          (isHandler ? this.contents.get(fileId)?.file : undefined));
    if (file !== undefined) return file;
    const [kind, hint] = input ? ['input', ''] : ['output', '; to read an input, pass { input: true }'];
    if (!task.finished && !input && !isHandler)
      throw new PenstockError('FAILED_PRECONDITION', `task ${taskId} is not finished, so it has no outputs${hint}`);
    const names = named.map((each) => `'${each.name}'`).join(', ') || 'none';
    throw new PenstockError('NOT_FOUND', `task ${taskId} has no file '${name}'; its ${kind}s: ${names}${hint}`);
  }

  /** Nothing serves the URL. */
  private link({ taskId = '', name, input, lifetime }: api.CreateFileLinkRequestInit): api.CreateFileLinkResponse {
    checkFileName(name, 'name');
    if (this.find(taskId).finished) this.select({ taskId, name, input });
    return {
      url: `https://penstock.invalid/${this.resolve(taskId)}/${encodeURIComponent(name)}`,
      expireTime: new Date(Date.now() + toMillis(lifetime ?? '24h', 'lifetime')),
    };
  }

  private find(id: string): FilesOfTask {
    const task = this.tasks.get(this.resolve(id));
    if (task !== undefined) return task;
    throw new PenstockError('NOT_FOUND', `task ${id} not found`);
  }

  private running({
    taskId = '',
    fencingToken,
  }: Pick<api.AttachFileRequestInit, 'taskId' | 'fencingToken'>): FilesOfTask {
    const task = this.tasks.get(taskId);
    if (task !== undefined && task.token === fencingToken) return task;
    throw new PenstockError('ABORTED', `the attempt of task ${taskId} has ended`);
  }

  private dataOf({ fileId }: api.TaskFile): Buffer {
    const content = this.contents.get(fileId)!;
    if (content.parts.length > 1) content.parts = [Buffer.concat(content.parts)];
    return content.parts[0]!;
  }
}
