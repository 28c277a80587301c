// Converts the kit's sources of files.
import { Readable } from 'node:stream';
import type { FileContent, FileSource, TaskFile } from '../../src/index';

type Request = any;

/** What the steps of a script have returned, by name. */
export type StepValues = Map<string, unknown>;

/** Uneven chunks, so that they do not coincide with the parts of an upload. */
function* chunksOf(bytes: Buffer): Iterable<Buffer> {
  for (let at = 0; at < bytes.length; at += 50_001) yield bytes.subarray(at, at + 50_001);
}

function contentOf({ data, path, reader, file, step }: Request, values: StepValues | undefined): FileContent {
  if (reader !== undefined) return Readable.from(chunksOf(Buffer.from(reader, 'base64')));
  if (step !== undefined) return values!.get(step) as TaskFile;
  return path ?? file ?? Buffer.from(data ?? '', 'base64');
}

/** `given` has been through `fromKit`. */
export function sourceOf(given: Request, values?: StepValues): FileSource {
  return { source: contentOf(given, values), contentType: given.contentType };
}

export function filesOf(given: Request[] | undefined, values?: StepValues): Record<string, FileSource> | undefined {
  return given && Object.fromEntries(given.map((each) => [each.name, sourceOf(each, values)]));
}

export async function readAll(content: Readable): Promise<{ data: string }> {
  return { data: Buffer.concat(await content.toArray()).toString('base64') };
}
