import { writeSync } from 'node:fs';
import { stuckExitCode } from './launch';

const killDelay = 5000;

/** Ends the process from another thread while the main thread is blocked. Only the worker command does this. */
export function forceExit(message: string): void {
  writeSync(2, `penstock-node: ${message}\n`);
  // The inspector can interrupt JavaScript, but not native code. It opens no port.
  setTimeout(() => process.kill(process.pid, 'SIGKILL'), killDelay);
  if (!process.features.inspector) return;
  void import('node:inspector').then(({ Session }) => {
    const session = new Session();
    session.connectToMainThread();
    session.post('Runtime.evaluate', { expression: `process.exit(${stuckExitCode})` });
  });
}
