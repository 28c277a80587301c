// The import handler. It is idempotent, because a task can run more than once.
import { RejectError, type TaskContext } from 'penstock-queue';
import { failUpload, pool } from './database.js';
import { reviewKey, reviewUpload } from './tasks.js';

const batchSize = 500;
const priceLine = /^[\w-]{1,64},\d{1,9}$/;

export async function importPrices({ uploadId }: { uploadId: string }, task: TaskContext): Promise<{ rows: number }> {
  const lines = await readLines(uploadId);
  // The checkpoint only saves work. The primary key is what prevents duplicate rows.
  for (let done = Number(task.checkpoint?.toString() ?? 0); done < lines.length;) {
    task.signal.throwIfAborted();
    const batch = lines.slice(done, done + batchSize).map((line) => line.split(','));
    await pool.query(
      `INSERT INTO prices (upload_id, line, sku, cents)
       SELECT $1, $2 + n, sku, cents FROM unnest($3::text[], $4::integer[]) WITH ORDINALITY AS batch (sku, cents, n)
       ON CONFLICT DO NOTHING`,
      [uploadId, done, batch.map(([sku]) => sku), batch.map(([, cents]) => cents)],
    );
    done += batch.length;
    task.saveCheckpoint(String(done));
    task.progress((100 * done) / lines.length, `${done} of ${lines.length} rows`);
  }
  await pool.query("UPDATE uploads SET state = 'done', error = NULL WHERE id = $1", [uploadId]);
  task.enqueue(reviewUpload.with({ uploadId }, { uniqueKey: reviewKey(uploadId) }));
  return { rows: lines.length };
}

/** Validates the whole file before the first insert. A retry cannot fix a bad file, so the task is rejected. */
async function readLines(uploadId: string): Promise<string[]> {
  const { rows } = await pool.query<{ content: string }>('SELECT content FROM uploads WHERE id = $1', [uploadId]);
  if (rows[0] === undefined) throw new RejectError(`upload ${uploadId} does not exist`);
  const lines = rows[0].content.trimEnd().split(/\r?\n/);
  const invalid = lines.findIndex((line) => !priceLine.test(line));
  if (invalid === -1) return lines;
  const problem = `line ${invalid + 1}: expected SKU,CENTS`;
  await failUpload(uploadId, problem);
  throw new RejectError(problem);
}
