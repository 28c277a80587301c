import { Worker } from 'penstock-queue';
import { pool } from './database.js';
import { importPrices } from './import_prices.js';
import { client, reconcile } from './outbox.js';
import { discardPrices, review } from './review.js';
import { discardUpload, importUpload, reconcileUploads, reviewUpload } from './tasks.js';

const worker = new Worker({ queues: [importUpload.queue], concurrency: 5 });
// One slot stays free for the other tasks.
worker.handle(importUpload, importPrices, { concurrency: 4 });
worker.handle(reconcileUploads, reconcile, { periodic: { interval: '5s' } });
worker.handle(reviewUpload, review);
worker.handle(discardUpload, discardPrices);

await worker.run(); // drains on SIGTERM or SIGINT
await Promise.all([client.close(), pool.end()]);
