// The task option `files`.
import { inTask, invalidField, shown } from '../errors';
import { checkNotExiting, setPending } from '../exit_warning';
import type { TaskSpecInit } from '../gen/messages';
import { isRecord } from '../options';
import { asStoredFile, checkFileName } from './handle';
import { toDraft, type DraftFile } from './source';
import type { InputFiles } from './types';
import type { Uploads } from './upload';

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
  throw invalidField('files', `${expected}, got ${shown(files)}`);
}

/** `problem` says where files are not allowed, and what to do. A spec that was read from the broker has an empty list. */
export function refuseFiles(options: object, problem: string): void {
  const { files } = options as { files?: unknown };
  if (files !== undefined && !(Array.isArray(files) && files.length === 0)) throw invalidField('files', problem);
}

export function needsUpload({ files }: TaskSpecInit): boolean {
  return files !== undefined && (files as DraftFile[]).some(({ content }) => content !== undefined);
}

/** Replaces the drafts in `specs` with stored files. If it rejects, it has deleted its uploads. */
export async function uploadInputs(uploads: Uploads, specs: readonly TaskSpecInit[], keepFor?: number): Promise<void> {
  checkNotExiting();
  const forEachDraft = async (visit: (draft: DraftFile, queue: string | undefined) => Promise<void>): Promise<void> => {
    for (const [index, { files = [], queue }] of specs.entries()) {
      try {
        for (const draft of files as DraftFile[]) if (draft.content !== undefined) await visit(draft, queue);
      } catch (error) {
        throw specs.length === 1 ? error : inTask(index, error);
      }
    }
  };
  const sizes = new Map<DraftFile, number | undefined>();
  setPending(uploads, true);
  try {
    await forEachDraft(async (draft) => void sizes.set(draft, await draft.content!.inspect()));
    await forEachDraft(async (draft, queue) => {
      Object.assign(draft, await uploads.upload(draft, sizes.get(draft), { queue, keepFor }), { content: undefined });
    });
  } catch (error) {
    await uploads.abort();
    throw error;
  } finally {
    setPending(uploads, false);
  }
}
