import { brand } from './identity';

/** What to do about an error: the names of gRPC's status codes. */
export type ErrorCode =
  | 'CANCELLED'
  | 'UNKNOWN'
  | 'INVALID_ARGUMENT'
  | 'DEADLINE_EXCEEDED'
  | 'NOT_FOUND'
  | 'ALREADY_EXISTS'
  | 'PERMISSION_DENIED'
  | 'RESOURCE_EXHAUSTED'
  | 'FAILED_PRECONDITION'
  | 'ABORTED'
  | 'OUT_OF_RANGE'
  | 'UNIMPLEMENTED'
  | 'INTERNAL'
  | 'UNAVAILABLE'
  | 'DATA_LOSS'
  | 'UNAUTHENTICATED';

/** What an error knows beside its code and message. */
export interface ErrorDetails {
  /** The field that is wrong, for instance `priority` or `tasks[3].queue`. */
  field?: string | undefined;
  /** The broker's limit that was reached, for instance `limits.payload`. */
  limit?: string | undefined;
  /** Milliseconds after which the call may be repeated. */
  retryAfter?: number | undefined;
  cause?: unknown;
}

/** Every error of this library but those of an AbortSignal, which reject with the signal's own reason. */
export class PenstockError extends Error {
  static {
    brand(this, 'PenstockError');
  }

  override readonly name: string = 'PenstockError';
  readonly code: ErrorCode;
  readonly field: string | undefined;
  readonly limit: string | undefined;
  readonly retryAfter: number | undefined;

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.field = details.field;
    this.limit = details.limit;
    this.retryAfter = details.retryAfter;
  }
}

/** The same error about a field that is called otherwise here. */
export function withField(error: PenstockError, field: string, message: string): PenstockError {
  const { code, limit, retryAfter, cause } = error;
  return new PenstockError(code, message, { field, limit, retryAfter, cause });
}

/** An error about one of several tasks. */
export function inTask(index: number, error: unknown): unknown {
  if (!(error instanceof PenstockError) || error.field === undefined) return error;
  return withField(error, `tasks[${index}].${error.field}`, `tasks[${index}].${error.message}`);
}

/** An error about one field; its message begins with the field's name. */
export function invalidField(field: string, problem: string, details: ErrorDetails = {}): PenstockError {
  return new PenstockError('INVALID_ARGUMENT', `${field}: ${problem}`, { ...details, field });
}

/** A wrong value as it stands in a message: short, and telling its type. */
export function shown(value: unknown): string {
  if (typeof value === 'string') return value.length > 40 ? `'${value.slice(0, 40)}...'` : `'${value}'`;
  if (typeof value === 'bigint') return `${value}n`;
  if (value === null || typeof value !== 'object') return String(value);
  if (Array.isArray(value)) return 'an array';
  const name = value.constructor?.name;
  if (!name || name === 'Object') return 'an object';
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`;
}
