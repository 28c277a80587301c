// --reload. It polls, because file system events miss editors that replace files, and directories mounted in containers.
import { fork, type ChildProcess } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '../worker/logger';
import { onShutdownSignals } from '../worker/signals';

const pollInterval = 300;

/** Maps source files to their versions. */
function scan(path: string, isDirectory: boolean, versions = new Map<string, string>()): Map<string, string> {
  try {
    if (!isDirectory) {
      const { mtimeMs, size, ino } = statSync(path);
      return versions.set(path, `${mtimeMs} ${size} ${ino}`);
    }
    for (const entry of readdirSync(path, { withFileTypes: true })) {
      if (entry.name.startsWith('.') || entry.name === 'node_modules') continue;
      if (entry.isDirectory() || /\.[cm]?[jt]sx?$/.test(entry.name)) {
        scan(join(path, entry.name), entry.isDirectory(), versions);
      }
    }
  } catch (error) {
    // Deleted during the scan, or unreadable. That is a version too, so a change of it reloads.
    versions.set(path, String((error as NodeJS.ErrnoException).code));
  }
  return versions;
}

/** Runs this program with `args` in a child process until a signal arrives. Returns the exit code. */
export function superviseWithReload(args: string[], module: string, logger: Logger): Promise<number> {
  const sources = (): Map<string, string> => scan('.', true, scan(module, false));
  let versions = sources();
  let child: ChildProcess | undefined;
  let afterExit: 'wait' | 'restart' | 'exit' = 'wait';
  return new Promise((resolve, reject) => {
    const start = (): void => {
      afterExit = 'wait';
      // In its own process group it gets Ctrl-C only once, from here. A second signal would cut the shutdown short.
      child = fork(process.argv[1]!, args, { detached: process.platform !== 'win32' });
      child.once('error', reject).once('exit', (code, signal) => {
        child = undefined;
        if (afterExit === 'exit') resolve(code ?? 1);
        else if (afterExit === 'restart') start();
        else logger.warn({}, `the worker exited (${signal ?? `code ${code}`}); waiting for a file to change`);
      });
    };
    setInterval(() => {
      const before = versions;
      versions = sources();
      const changed = [...before.keys(), ...versions.keys()].find((path) => before.get(path) !== versions.get(path));
      if (changed === undefined || afterExit !== 'wait') return;
      logger.info({}, `${changed} changed; restarting the worker`);
      if (child === undefined) return start();
      afterExit = 'restart';
      child.kill('SIGTERM');
    }, pollInterval);
    onShutdownSignals(
      (signal) => {
        if (child === undefined) return resolve(0);
        if (afterExit === 'wait') child.kill(signal);
        afterExit = 'exit';
      },
      () => child?.kill('SIGKILL'),
    );
    start();
  });
}
