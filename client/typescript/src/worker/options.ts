import type { EnqueueMiddleware } from '../enqueue_middleware';
import type { Codecs } from '../payload';
import type { TlsOptions } from '../rpc/endpoint';
import type { TokenOptions } from '../rpc/token';
import type { Span } from '../span';
import type { Logger } from './logger';

export interface WorkerOptions extends TokenOptions {
  /** The broker's host:port, or those of a cluster's brokers. Default: `PENSTOCK_ENDPOINT`, or else 127.0.0.1:7420. */
  endpoint?: string | readonly string[];
  tls?: boolean | TlsOptions;
  /** The queues that tasks are taken from. They need not exist. Default: those of the handlers' task definitions. */
  queues?: readonly string[];
  /** Tasks that run at once. Default 10. */
  concurrency?: number;
  /** Shown to operators. Default: the program's name @ the machine's. */
  name?: string;
  /** What this worker is or has: tasks that ask for labels come only if all of theirs are here. */
  labels?: Readonly<Record<string, string>>;
  /** The release of this code. A workflow that starts here continues only on workers of this release. Default: `PENSTOCK_RELEASE`. */
  release?: string | undefined;
  /** Takes only the workflows that are pinned to `release`. Default: `PENSTOCK_RETIRING`, or else false. */
  retiring?: boolean | undefined;
  /** How long the broker waits for a silent worker before others get its tasks. It is renewed however long, and however busily, handlers run. Default 30 s. */
  lease?: Span;
  /** How long running handlers may take to end when the worker stops. Then they are cancelled, and their tasks handed back. Default 25 s. */
  drainGrace?: Span;
  /** Tasks to hold beyond those that run. Default: as many as the worker finishes in 10 ms. */
  prefetch?: number;
  /** Codecs of types of tasks that are neither JSON nor bytes. */
  codecs?: Codecs;
  /** Wraps each follow-up task, child and deferred task, like the middleware of `client.use`. */
  enqueueMiddleware?: readonly EnqueueMiddleware[];
  /** Gets what an operator may want to know: a lost connection, a failed attempt. Default: `console.error`. */
  log?: (line: string) => void;
  /** A structured logger, such as pino, instead of `log`. It also gets the start and each completed task, as `info`. */
  logger?: Logger;
  /** How many stuck handlers get their slots replaced. With one more, the worker stops with an error. Default: the concurrency. */
  maxStuck?: number;
  /** The host:port on which to serve `/healthz`, `/readyz` and `/metrics`. Default: none. */
  healthAddress?: string;
  sandbox?: SandboxOptions;
}

/** The child processes of handlers that have the option `sandboxed`. */
export interface SandboxOptions {
  /** The module that exports this worker, usually `import.meta.url` or `__filename`. Default: the one given to `penstock-node`. */
  module?: string | URL;
  /** A process is replaced after this many tasks. Default: no limit. */
  maxTasks?: number;
  /** A process is replaced after a task that leaves more resident memory: bytes, or a string such as `'512MiB'`. Default: no limit. */
  maxMemory?: number | string;
  /** The time between aborting a task's signal and killing its process. Default 1 s. */
  killGrace?: Span;
}
