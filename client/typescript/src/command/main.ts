import { existsSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { reportError } from '../worker/error_report';
import { importingName, launcherName, stuckExitCode, type Launcher } from '../worker/launch';
import { textLogger, type Logger } from '../worker/logger';
import type { Worker } from '../worker/worker';
import { parseFlags, usage, type Flags } from './flags';
import { superviseWithReload } from './reload';

interface Exports {
  worker?: unknown;
  default?: Exports;
}

function usageError(message: string): number {
  console.error(`penstock-node: ${message}\nRun penstock-node --help for usage.`);
  return 2;
}

async function importWorker(url: string): Promise<Worker | undefined> {
  Reflect.set(globalThis, Symbol.for(importingName), true);
  const module = (await import(url)) as Exports;
  Reflect.deleteProperty(globalThis, Symbol.for(importingName));
  // The exports of a CommonJS module are its default export.
  const candidates = [module.worker, module.default, module.default?.worker, module.default?.default];
  return candidates.find((value) => Symbol.for(launcherName) in (Object(value) as object)) as Worker | undefined;
}

async function runWorker(flags: Flags, logger: Logger): Promise<number> {
  const module = pathToFileURL(flags.module).href;
  // A module that fails to load is left to Node, which alone can show the location of a syntax error.
  const worker = await importWorker(module);
  if (worker === undefined) return usageError(`${flags.module} exports no Worker; add "export default worker"`);
  try {
    const launcher = Reflect.get(worker, Symbol.for(launcherName)) as Launcher;
    launcher.configure({ module, overrides: flags.overrides, logger });
  } catch (error) {
    return usageError(reportError(error).message);
  }
  // The supervisor of --reload was killed.
  process.once('disconnect', () => void worker.stop());
  if (process.send !== undefined && !process.connected) return 0;
  try {
    await worker.run();
    return 0;
  } catch (error) {
    // The worker has logged it.
    return (error as { limit?: string }).limit === 'maxStuck' ? stuckExitCode : 1;
  }
}

/** Returns the exit code. */
export async function main(args: string[]): Promise<number> {
  let flags: Flags | 'help';
  try {
    flags = parseFlags(args);
  } catch (error) {
    return usageError(reportError(error).message);
  }
  if (flags === 'help') {
    console.log(usage);
    return 0;
  }
  if (!existsSync(flags.module)) return usageError(`the file ${flags.module} does not exist`);
  const logger = textLogger(flags.logLevel, (line, level) =>
    console.error(`${new Date().toISOString()} ${level} ${line}`),
  );
  if (!flags.reload) return runWorker(flags, logger);
  const workerArgs = args.filter((arg) => arg !== '--reload');
  return superviseWithReload(workerArgs, flags.module, logger);
}
