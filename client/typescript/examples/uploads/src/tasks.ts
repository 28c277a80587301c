// The contract between the web service and the worker.
import { defineTask } from 'penstock-queue';

export const importUpload = defineTask<{ uploadId: string }, { rows: number }>('uploads', 'upload.import', {
  runTimeout: '10m',
  retryPolicy: { maxAttempts: 50, initialBackoff: '500ms', maxBackoff: '5m' },
});

export const reviewUpload = defineTask<{ uploadId: string }>('uploads', 'upload.review');
export const reviewKey = (uploadId: string): string => `review:${uploadId}`;

export const discardUpload = defineTask<{ uploadId: string }>('uploads', 'upload.discard');

export const reconcileUploads = defineTask('uploads', 'upload.reconcile', { uniqueKey: 'reconcile', maxAttempts: 3 });
