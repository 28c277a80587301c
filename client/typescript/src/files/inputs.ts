// The task option `files`.
import { inTask, invalidField, shown } from '../errors';
import { checkNotExiting, setPending } from '../exit_warning';
import type { TaskSpecInit } from '../gen/messages';
import { isRecord } from '../options';
import { asStoredFile, checkFileName } from './handle';
import { deferError, toDraft, type DraftFile } from './source';
import type { InputFiles } from './types';
import { firstPartBytes, partsInFlight, type Uploads } from './upload';

export const filesMax = 1000;

/** A file to upload for the task at `index`. */
interface Input {
  draft: DraftFile;
  queue: string | undefined;
  index: number;
  size?: number | undefined;
}

/** Only a client's calls can upload. Anywhere else, the files must already be stored. */
export function toDrafts(files: InputFiles, mayUpload: boolean): DraftFile[] {
  const entries = entriesOf(files);
  if (entries.length > filesMax) throw invalidField('files', `must be at most ${filesMax}, got ${entries.length}`);
  return entries.map(([name, source]) => {
    checkFileName(name, 'files');
    const draft = toDraft(name, source, `files.${name}`);
    if (mayUpload || draft.content === undefined) return draft;
    throw invalidField(
      `files.${name}`,
      'must be a TaskFile in a child, deferred or follow-up task; attach the file with task.attach (in a step, if the handler has steps) and pass the returned TaskFile, or use filesFrom in a graph',
    );
  });
}

export function entriesOf(files: unknown): [string, unknown][] {
  if (Array.isArray(files) && files.every(asStoredFile))
    return files.map((file: { name: string }) => [file.name, file]);
  if (isRecord(files) && asStoredFile(files) === undefined && !(Symbol.asyncIterator in files))
    return Object.entries(files);
  const expected = "must be an object of sources by name, such as { 'report.xml': path }, or an array of TaskFiles";
  const other: unknown = Array.isArray(files) ? files.find((file) => !asStoredFile(file)) : undefined;
  throw invalidField('files', `${expected}, got ${shown(files)}${other === undefined ? '' : ` with ${shown(other)}`}`);
}

/** For tasks that wait before their files are read. */
export function deferStreamErrors(tasks: readonly unknown[]): void {
  for (const task of tasks as readonly ({ files?: unknown } | undefined)[])
    if (task?.files !== undefined && isRecord(task.files)) Object.values(task.files).forEach(deferError);
}

/** `problem` says where files are not allowed, and what to do. A spec that was read from the broker has an empty list. */
export function refuseFiles(options: object, problem: string): void {
  const { files } = options as { files?: unknown };
  if (files !== undefined && !(Array.isArray(files) && files.length === 0)) throw invalidField('files', problem);
}

/** The cache key includes the checksums of the files, which only an upload would give. */
export function refuseUploads({ files = [] }: TaskSpecInit): void {
  const draft = (files as DraftFile[]).find(({ content }) => content !== undefined);
  if (draft === undefined) return;
  const remedy = "or invalidate { queue, key } with the enqueued task's cache.key";
  throw invalidField(`files.${draft.name}`, `must be a TaskFile here; pass one of the task's inputFiles, ${remedy}`);
}

export function needsUpload({ files }: TaskSpecInit): boolean {
  return files !== undefined && (files as DraftFile[]).some(({ content }) => content !== undefined);
}

/** Replaces the drafts in `specs` with stored files. If it rejects, it has deleted its uploads. */
export async function uploadInputs(uploads: Uploads, specs: readonly TaskSpecInit[], keepFor?: number): Promise<void> {
  checkNotExiting();
  const inputs = specs.flatMap(({ files = [], queue }, index): Input[] =>
    (files as DraftFile[]).filter(({ content }) => content !== undefined).map((draft) => ({ draft, queue, index })),
  );
  const nameTask = ({ index }: Input, error: unknown): never => {
    throw specs.length === 1 ? error : inTask(index, error);
  };
  const upload = async ({ draft, size, queue }: Input): Promise<void> => {
    Object.assign(draft, await uploads.upload(draft, size, { queue, keepFor }), { content: undefined });
  };
  setPending(uploads, true);
  try {
    for (const input of inputs)
      input.size = await input.draft.content!.inspect().catch((error: unknown) => nameTask(input, error));
    for (const group of concurrentGroups(inputs)) {
      const outcomes = await Promise.allSettled(group.map(upload));
      for (const [at, outcome] of outcomes.entries())
        if (outcome.status === 'rejected') nameTask(group[at]!, outcome.reason);
    }
  } catch (error) {
    await uploads.abort();
    throw error;
  } finally {
    setPending(uploads, false);
  }
}

/** Only files of one request overlap, which bounds the memory and reads streams in order. */
function* concurrentGroups(inputs: readonly Input[]): Iterable<Input[]> {
  for (let first = 0; first < inputs.length;) {
    const next = inputs.slice(first, first + partsInFlight);
    const large = next.findIndex(({ size = Infinity }) => size >= firstPartBytes);
    const group = large < 0 ? next : next.slice(0, Math.max(large, 1));
    yield group;
    first += group.length;
  }
}
