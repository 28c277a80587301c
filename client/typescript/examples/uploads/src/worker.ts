import { Worker } from 'penstock-queue';
import { pool } from './database.js';
import { importPrices } from './import_prices.js';
import { client, reconcile } from './outbox.js';
import { importUpload, reconcileUploads } from './tasks.js';

const worker = new Worker({ queues: [importUpload.queue], concurrency: 5 });
// One slot stays free for the reconciliation.
worker.handle(importUpload, importPrices, { concurrency: 4 });
worker.handle(reconcileUploads, reconcile, { periodic: { interval: '5s' } });

await worker.run(); // drains on SIGTERM or SIGINT
await Promise.all([client.close(), pool.end()]);
