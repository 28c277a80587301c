import { Worker } from 'penstock-queue';
import { pool } from './database.js';
import { importPrices } from './import_prices.js';
import { client, reconcile } from './outbox.js';
import { importUpload, reconcileUploads } from './tasks.js';

// With a short lease, another worker soon continues the imports of one that crashed.
const worker = new Worker({ queues: [importUpload.queue], concurrency: 5, lease: '10s' });
// One slot stays free for the reconciliation.
worker.handle(importUpload, importPrices, { concurrency: 4 });
worker.handle(reconcileUploads, reconcile, { periodic: { interval: '5s' } });

await worker.run(); // drains on SIGTERM or SIGINT
await Promise.all([client.close(), pool.end()]);
