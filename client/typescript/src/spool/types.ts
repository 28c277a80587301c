import type { Span } from '../span';

export interface SpoolOptions {
  /** Where `enqueueOrSpool` stores tasks while no broker responds. Default: no spool. */
  spoolDir?: string;
  /** The size limit of the pending files. Default 1 GiB. */
  spoolMaxBytes?: number;
  /** How long `enqueueOrSpool` waits for a broker. Default 1 s. */
  spoolTimeout?: Span;
}

/** The contents of a spool directory, from all processes that share it. */
export interface SpoolStatus {
  pending: number;
  /** What counts towards `spoolMaxBytes`. */
  pendingBytes: number;
  /** The corrupt and rejected files in `failed/`. */
  failed: number;
}
