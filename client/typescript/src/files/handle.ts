// Converts between stored files as applications see them and as the API has them.
import { invalidField, shown } from '../errors';
import type * as api from '../gen/messages';
import { isRecord } from '../options';
import type { TaskFile } from './types';

/** Like the broker, it forbids only the control characters of ASCII. */
const validName = /^(?!\.\.?$)(?:[^\p{Cc}\p{Surrogate}/\\]|[\x80-\x9f]){1,255}$/u;

export function checkFileName(name: unknown, field: string): asserts name is string {
  if (typeof name === 'string' && validName.test(name) && Buffer.byteLength(name) <= 255) return;
  const rule = "a file's name must have 1 to 255 bytes without control characters, '/' or '\\', and not be '.' or '..'";
  throw invalidField(field, `${rule}, got ${shown(name)}`);
}

export function toTaskFile({ name, contentType, size, sha256, fileId }: api.TaskFile): TaskFile {
  return Object.freeze({ name, content_type: contentType, size, sha256, file_id: fileId });
}

export function byName<File extends { name: string }>(files: readonly File[]): Readonly<Record<string, File>> {
  return Object.fromEntries(files.map((file) => [file.name, file]));
}

/** Returns undefined unless `value` is a stored file. The API's spelling, as in `task.spec`, is accepted too. */
export function asStoredFile(value: unknown): api.TaskFile | undefined {
  if (!isRecord(value)) return undefined;
  const { name, sha256, size = 0, fileId = value['file_id'], contentType = value['content_type'] } = value;
  const complete = [name, sha256, fileId].every((field) => typeof field === 'string' && field !== '');
  return complete ? ({ name, contentType, size: Number(size), sha256, fileId } as api.TaskFile) : undefined;
}

/** The fields of a request that select a file, and the content type to show for it. */
export function selectFile(file: unknown): { name: string; fileId?: string; contentType?: string } {
  if (typeof file === 'string') return { name: file };
  const stored = asStoredFile(file);
  if (stored !== undefined) return { name: stored.name, fileId: stored.fileId, contentType: stored.contentType };
  throw invalidField('file', `must be a file's name or a TaskFile, got ${shown(file)}`);
}
