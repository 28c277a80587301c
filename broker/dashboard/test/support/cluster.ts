// A real cluster, started with deploy/cluster in a temporary directory.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { bin, environment } from './broker';

export class Cluster {
  readonly directory = mkdtempSync(join(tmpdir(), 'penstock-dashboard-'));

  constructor(t: TestContext) {
    t.after(() => {
      this.run(['stop']);
      rmSync(this.directory, { recursive: true });
    });
  }

  /** Starts all processes on free ports, and returns the printed status. */
  start(options: string[], variables: NodeJS.ProcessEnv): string {
    return this.run(['start', '--port', '0', '--bin', bin, ...options], variables);
  }

  run(command: string[], variables: NodeJS.ProcessEnv = {}): string {
    return execFileSync('../../deploy/cluster', [...command, '--dir', join(this.directory, 'cluster')], {
      env: { ...environment, PENSTOCK_DISK__WATERMARK: '0', ...variables },
      encoding: 'utf8',
    });
  }
}
