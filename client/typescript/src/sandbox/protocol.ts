// Messages between a worker and its sandbox processes. Each travels as `{ penstock: message }`, because application
// code may call `process.send` too.
import type { FileMethod, FileRequest } from '../files/calls';
import type { Delivery, ReportCostRequestInit } from '../gen/messages';
import type { OutputBatch } from '../output/sender';
import type { ErrorReport } from '../worker/error_report';
import type { CancelReason } from '../worker/outcomes';
import type { Limits, PlainError, StepRequest, ToThread } from '../worker/protocol';

export type ToChild =
  | { kind: 'run'; delivery: Delivery; index: number; limits: Limits; draining: boolean; isDurable: boolean }
  | { kind: 'drain' }
  | { kind: 'cancel'; reason: CancelReason }
  | { kind: 'response'; id: number; response?: unknown; error?: PlainError & { limit: string | undefined } }
  | { kind: 'stop' };

export interface Ready {
  kind: 'ready';
  /** What importing the module has registered. */
  types: string[];
  middleware: number;
}

export interface Finished {
  kind: 'finished';
  /** The encoded outcome, and its verdict. */
  bytes: Uint8Array;
  outcomeKind: number;
  error: ErrorReport | undefined;
  /** The body of a step still runs after its timeout. */
  hasStuckStep: boolean;
  /** A handler of this type has called steps. */
  isDurable: boolean;
  residentBytes: number;
}

export type RelayedCall =
  | { step: StepRequest }
  | { output: OutputBatch }
  | { cost: ReportCostRequestInit }
  | { file: FileMethod; request: FileRequest<FileMethod> };

export type FromChild =
  | Ready
  | Finished
  /** Progress, a log line or a checkpoint. */
  | { kind: 'report'; report: ToThread }
  /** The worker sends it on its own connection, and responds with the same `id`. */
  | { kind: 'call'; id: number; call: RelayedCall }
  /** An uncaught error, which is about to end the process. */
  | { kind: 'crash'; text: string };

export type Envelope<Message> = { penstock?: Message } | null;
