// A durable handler. It waits for days without a worker slot, and continues after restarts.
import type { TaskContext } from 'penstock-queue';
import { pool } from './database.js';
import { discardUpload } from './tasks.js';

export async function review({ uploadId }: { uploadId: string }, { step }: TaskContext): Promise<void> {
  const approval = await step.waitForSignal('approved', { timeout: '7d' });
  const decision = await step.run('record', async () => {
    // The first decision stands, even if a repeated import has started another review.
    const { rows } = await pool.query<{ review: string }>(
      'UPDATE uploads SET review = coalesce(review, $2) WHERE id = $1 RETURNING review',
      [uploadId, approval ? 'approved' : 'expired'],
    );
    return rows[0]?.review;
  });
  if (decision === 'expired') await step.call('discard', discardUpload.with({ uploadId }));
}

export async function discardPrices({ uploadId }: { uploadId: string }): Promise<void> {
  await pool.query('DELETE FROM prices WHERE upload_id = $1', [uploadId]);
}
