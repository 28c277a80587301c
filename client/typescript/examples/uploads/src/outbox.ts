// Gives every committed upload a task, even if the broker is down or the web service dies right after the commit.
import { Client, PenstockError } from 'penstock-queue';
import { failUpload, pendingUploads, pool } from './database.js';
import { importUpload } from './tasks.js';

export const client = new Client();

export async function enqueueImport(uploadId: string, timeout?: string): Promise<void> {
  const task = await client.enqueue(importUpload.with({ uploadId }, { uniqueKey: `import:${uploadId}` }), { timeout });
  await pool.query('UPDATE uploads SET task_id = $2 WHERE id = $1', [uploadId, task.id]);
}

/** Enqueues uploads that have no task, and fails those whose task will never complete. */
export async function reconcile(): Promise<void> {
  for (const { id, taskId } of await pendingUploads()) {
    const task = taskId === null ? undefined : await client.get(taskId).catch(unlessNotFound);
    if (task === undefined) await enqueueImport(id);
    else if (task.state === 'dead' || task.state === 'cancelled')
      await failUpload(id, `the import task is ${task.state}`);
  }
}

export function unlessNotFound(error: unknown): undefined {
  if (error instanceof PenstockError && error.code === 'NOT_FOUND') return undefined;
  throw error;
}
