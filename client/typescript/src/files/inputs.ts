// The task option `files`.
import { invalidField, shown } from '../errors';
import type { TaskSpecInit } from '../gen/messages';
import { isRecord } from '../options';
import { asStoredFile, checkFileName } from './handle';
import { abandon, deferError, toDraft, type DraftFile } from './source';
import type { InputFiles } from './types';

export const filesMax = 1000;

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
  for (const task of tasks) forEachSource(task, deferError);
}

/** For the tasks of a call that has failed. */
export function abandonStreams(tasks: readonly unknown[], error: unknown): void {
  for (const task of tasks) forEachSource(task, (source) => abandon(source, error as Error));
}

function forEachSource(task: unknown, visit: (source: unknown) => void): void {
  const files = (task as { files?: unknown } | undefined)?.files;
  if (files !== undefined && isRecord(files) && !(Symbol.asyncIterator in files)) Object.values(files).forEach(visit);
}

/** `problem` says where files are not allowed, and what to do. A spec that was read from the broker has an empty list. */
export function refuseFiles(options: object, problem: string): void {
  const { files } = options as { files?: unknown };
  if (files !== undefined && !(Array.isArray(files) && files.length === 0)) throw invalidField('files', problem);
}

/** The cache key includes the checksums of the files, which only an upload would give. */
export function refuseUploads(spec: TaskSpecInit): void {
  const [draft] = draftsOf(spec);
  if (draft === undefined) return;
  const remedy = "or invalidate { queue, key } with the enqueued task's cache.key";
  throw invalidField(`files.${draft.name}`, `must be a TaskFile here; pass one of the task's inputFiles, ${remedy}`);
}

export function needsUpload({ files }: TaskSpecInit): boolean {
  return files !== undefined && (files as DraftFile[]).some(({ content }) => content !== undefined);
}

/** The files that are still to be uploaded. */
export function draftsOf({ files = [] }: TaskSpecInit): DraftFile[] {
  return (files as DraftFile[]).filter(({ content }) => content !== undefined);
}
