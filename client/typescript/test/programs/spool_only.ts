// Spools a task, and ends without closing its client.
import { Client } from '../../src/index';

const [endpoint, spoolDir] = process.argv.slice(2);
void new Client({ endpoint, spoolDir, failFast: true }).enqueueOrSpool({ queue: 'exit', type: 'left' });
