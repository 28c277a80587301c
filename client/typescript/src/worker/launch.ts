// How the worker command and sandbox processes reach a Worker that the application's own copy of the library created.
import type { Logger } from './logger';

/** Names a Worker's `Launcher` in the global symbol registry. */
export const launcherName = 'penstock.launcher';
/** Names a global that is true while a module is imported only for the worker that it exports. */
export const importingName = 'penstock.importing';
export const stuckExitCode = 70;

export interface CommandSettings {
  /** The URL of the module that exports the worker. */
  module: string;
  /** These replace the worker's options. */
  overrides: { queues?: string[]; concurrency?: number; drainGrace?: number; healthAddress?: string };
  /** For a worker without a logger of its own. */
  logger: Logger;
}

export interface Launcher {
  configure(settings: CommandSettings): void;
  /** Runs handlers for the parent process. */
  serveSandbox(): Promise<void>;
}
