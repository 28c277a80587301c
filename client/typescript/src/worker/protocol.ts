// What the main thread and the thread that talks to the broker tell each other.
import type { EnqueueMiddleware } from '../enqueue_middleware';
import type { ErrorCode } from '../errors';
import type { FileCalls } from '../files/calls';
import type { HelloInit, OutputBatchResult, ReportCostRequestInit } from '../gen/messages';
import type { OutputBatch } from '../output/sender';
import type { Bounds } from '../rpc/pause';
import type { Endpoint, TlsOptions } from '../rpc/endpoint';
import type { TokenSource } from '../rpc/token';
import type { Codecs } from '../payload';
import type { ClaimsMemory } from './claims';
import type { CompletionsMemory } from './completions';
import type { Logger } from './logger';
import type { CancelReason } from './outcomes';
import type { ProbeOptions } from './probe_server';

/** How a handler ended, as far as the session cares. */
export const outcomeDone = 0;
export const outcomeOther = 1;
export const outcomeFailed = 2;
/** The attempt failed, and no other will follow. */
export const outcomeDead = 3;
/** A shutdown interrupted the handler. */
export const outcomeInterrupted = 4;
/** The code cannot continue the workflow. */
export const outcomeStopped = 5;

export interface CoreOptions {
  concurrency: number;
  /** Tasks to hold beyond those that run: at least, and at most while tasks are short. */
  prefetch: number;
  prefetchMost: number;
  lease: number;
  /** The main thread wants `death` messages. */
  confirmDeaths: boolean;
  /** The main thread wants `invalid` and `settled` messages. */
  reportInvalid: boolean;
  reconnect: Bounds;
  /** Types with a concurrency of their own. */
  typeLimits: ReadonlyMap<string, number>;
  /** Types that run in batches: how long a task may wait for company. */
  batchWaits: ReadonlyMap<string, number>;
}

export interface SessionOptions {
  endpoints: Endpoint[];
  tls: TlsOptions | undefined;
  token: TokenSource | undefined;
  /** The token is a function, which the main thread calls. */
  asksForToken: boolean;
  hello: HelloInit;
  core: CoreOptions;
  drainGrace: number;
  /** End the process if a timed-out handler blocks the event loop. */
  exitWhenBlocked: boolean;
  claims: ClaimsMemory;
  probes?: ProbeOptions | undefined;
  completions: CompletionsMemory;
  /** Of the main thread. Times in Claims count from it. */
  clockOrigin: number;
}

/** What the broker keeps of what handlers say, in bytes. */
export interface Limits {
  result: number;
  error: number;
  logLine: number;
  log: number;
  checkpoint: number;
  /** Infinity while it is unknown. */
  message: number;
}

export const defaultLimits: Limits = {
  result: 1 << 20,
  error: 16 << 10,
  logLine: 4 << 10,
  log: 64 << 10,
  checkpoint: 64 << 10,
  message: Infinity,
};

export interface PlainError {
  code: ErrorCode;
  message: string;
  field: string | undefined;
}

/** What the log says about an attempt. */
export interface AttemptName {
  id: string;
  queue: string;
  type: string;
  attempt: number;
  maxAttempts: number;
}

export type ToMain =
  /** Deliveries: the place in Claims, the start and the end in `bytes` of each. */
  | { kind: 'tasks'; bytes: Uint8Array; at: number[] }
  /** So many `started` were passed on to the broker, or there is none. */
  | { kind: 'begin'; count: number }
  /** The broker has recorded the starts of these last attempts. */
  | { kind: 'confirmed'; indexes: number[] }
  /** Whether the broker has accepted an outcome that makes this task dead. */
  | { kind: 'death'; id: string; confirmed: boolean }
  /** An encoded DeadTask from the broker. */
  | { kind: 'deadTask'; bytes: Uint8Array }
  /** An outcome was recorded as a failure. Both threads number the outcomes of `turn` messages, from 0. */
  | { kind: 'invalid'; id: string; sequence: number; message: string; permanent: boolean }
  /** The same for the log, whether or not the worker has hooks. */
  | { kind: 'refused'; task: AttemptName; message: string; dead: boolean }
  /** No outcome with a lower sequence number can still be found invalid. */
  | { kind: 'settled'; sequence: number }
  /** Asks for a `pong`, to learn whether the event loop runs. */
  | { kind: 'ping' }
  /** Tasks in the main thread's queue were taken back. */
  | { kind: 'takenBack' }
  | { kind: 'cancel'; index: number; reason: CancelReason }
  | { kind: 'connected'; broker: string; limits: Limits }
  | { kind: 'disconnected' | 'tokenExpired' | 'rejected'; broker: string; reason: string }
  | { kind: 'notice'; text: string; fields?: Record<string, unknown> }
  | { kind: 'draining' }
  /** At the start, and after the broker has rejected a token. Later values of the function are sent unasked. */
  | { kind: 'needsToken'; rejected?: string }
  | { kind: 'ended'; error: PlainError | undefined };

export type ToThread =
  /**
   * `ended` has five numbers per handler: its place in Claims, the kind, the start and the end in `bytes`, and the whole
   * milliseconds since it was called. `dropped` has the places of tasks that were taken back.
   */
  | { kind: 'turn'; ended: number[]; bytes: Uint8Array; dropped: number[] }
  /** Handlers are about to begin: see Claims. Each of these is answered by a `begin`. */
  | { kind: 'started' }
  | { kind: 'progress'; index: number; percent: number; text: string }
  /** `followUps` has those that the run's earlier messages lacked, as fields of a ProgressReport. */
  | { kind: 'checkpoint'; index: number; checkpoint: Uint8Array; followUps: Uint8Array | undefined }
  | { kind: 'log'; index: number; time: number; line: string }
  /** A step has restarted the run timeout. */
  | { kind: 'runTimeout'; index: number; timeout: number }
  /** The handler has outlived its run timeout and ignored its signal. */
  | { kind: 'stuck'; index: number }
  /** A timed-out step body of this task outlives its run, or has ended. */
  | { kind: 'stuckStep'; id: string; type: string; running: boolean }
  | { kind: 'start' }
  /** The worker's schedules exist now, so another Hello can find those that they replace. */
  | { kind: 'scheduled' }
  | { kind: 'pong' }
  | { kind: 'token'; token: string }
  /** The function has failed to supply the first token. */
  | { kind: 'noToken'; problem: string }
  | { kind: 'interrupt' }
  | { kind: 'stop' };

/** An encoded request of WorkflowService. */
export interface StepRequest {
  path: string;
  bytes: Uint8Array;
  createsStep: boolean;
  /** The broker may delay its response. */
  holds: boolean;
}

export interface StepLinks {
  send: (request: StepRequest, signal: AbortSignal) => Promise<Buffer>;
}

/** The calls retry outages. Test helpers record synchronously, and return nothing. */
export interface ReportLinks {
  emit: (batch: OutputBatch) => Promise<OutputBatchResult> | undefined;
  reportCost: (request: ReportCostRequestInit) => Promise<unknown> | undefined;
}

/** What the context of a task needs of its worker. */
export interface ContextLinks {
  tell: (message: ToThread) => void;
  limits: Limits;
  codecs: Codecs | undefined;
  enqueueMiddleware?: readonly EnqueueMiddleware[] | undefined;
  logger?: Logger;
  reports: ReportLinks;
  files: FileCalls;
  /** Absent in tests without a broker. */
  steps?: StepLinks;
  /** No further body of a step may start. */
  draining?: boolean;
}
