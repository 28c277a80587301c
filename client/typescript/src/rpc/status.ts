// gRPC's statuses and their details as errors.
import type { IncomingHttpHeaders } from 'node:http2';
import { PenstockError, type ErrorCode, type ErrorDetails } from '../errors';
import { decodeBadRequest, decodeErrorInfo, decodeRetryInfo, decodeStatus, type Any } from '../gen/messages';
import { Reader } from '../wire';

const codes: readonly (ErrorCode | undefined)[] = [
  undefined,
  'CANCELLED',
  'UNKNOWN',
  'INVALID_ARGUMENT',
  'DEADLINE_EXCEEDED',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'PERMISSION_DENIED',
  'RESOURCE_EXHAUSTED',
  'FAILED_PRECONDITION',
  'ABORTED',
  'OUT_OF_RANGE',
  'UNIMPLEMENTED',
  'INTERNAL',
  'UNAVAILABLE',
  'DATA_LOSS',
  'UNAUTHENTICATED',
];

/** Fields have the names that they have in this library: `runTimeout`, not `run_timeout`. */
function fieldName(field: string): string {
  return field.replace(/_([a-z0-9])/g, (_, letter: string) => letter.toUpperCase());
}

/** A broker of a cluster has done nothing, because it does not lead. So any call may be made again. */
export class NotLeader extends PenstockError {
  constructor(
    message: string,
    /** The host:port of the leader, or empty. */
    readonly leader: string,
  ) {
    super('UNAVAILABLE', message);
  }
}

/** The broker has ended a stream or a wait because its token expired, which is routine. */
export class TokenExpired extends PenstockError {
  constructor(message: string) {
    super('UNAVAILABLE', message);
  }
}

/** A stream for one partition got a task of another one. What was not answered on it was not taken. */
export class OtherPartition extends PenstockError {
  constructor(
    message: string,
    /** The patterns of all partitions, as Placement takes them. */
    readonly partitions: string,
  ) {
    super('FAILED_PRECONDITION', message);
  }
}

type Details = ErrorDetails & { leader?: string; partitions?: string; tokenExpired?: true };

function readDetails(details: readonly Any[]): Details {
  const found: Details = {};
  for (const { typeUrl, value } of details) {
    const reader = new Reader(value);
    if (typeUrl.endsWith('/google.rpc.BadRequest')) {
      found.field = decodeBadRequest(reader, value.length).fieldViolations[0]?.field;
    } else if (typeUrl.endsWith('/google.rpc.ErrorInfo')) {
      const { reason, metadata } = decodeErrorInfo(reader, value.length);
      found.limit = metadata['limit'];
      if (reason === 'NOT_LEADER') found.leader = metadata['leader'] ?? '';
      if (reason === 'TOKEN_EXPIRED') found.tokenExpired = true;
      if (reason === 'OTHER_PARTITION') found.partitions = metadata['partitions'] ?? '';
    } else if (typeUrl.endsWith('/google.rpc.RetryInfo')) {
      found.retryAfter = decodeRetryInfo(reader, value.length).retryDelay ?? 0;
    }
  }
  return found;
}

export function statusError(code: number, message: string, details: readonly Any[]): PenstockError {
  const known = readDetails(details);
  if (codes[code] === 'UNAVAILABLE' && known.leader !== undefined) return new NotLeader(message, known.leader);
  if (codes[code] === 'UNAVAILABLE' && known.tokenExpired) return new TokenExpired(message);
  if (known.partitions !== undefined) return new OtherPartition(message, known.partitions);
  let text = message;
  if (codes[code] === 'UNIMPLEMENTED' && text === '') {
    text = 'the endpoint does not serve this method; check the port and the version of the broker';
  }
  if (known.field !== undefined) {
    const name = fieldName(known.field);
    if (text.startsWith(`${known.field}:`)) text = name + text.slice(known.field.length);
    known.field = name;
  }
  return new PenstockError(codes[code] ?? 'UNKNOWN', text, known);
}

/** A call ended in a way that the broker never chooses. It counts as a disconnect. */
export function endedEarly(): PenstockError {
  return new PenstockError('UNAVAILABLE', 'the call ended without a response; a proxy may have closed it');
}

/** As gRPC specifies. Any other status, such as 502, or 408 and 413 for a long stream, counts as a disconnect. */
const httpCodes: Record<number, ErrorCode> = {
  400: 'INTERNAL',
  401: 'UNAUTHENTICATED',
  403: 'PERMISSION_DENIED',
  404: 'UNIMPLEMENTED',
};

export function httpError(status: number): PenstockError {
  const message = `received HTTP ${status} instead of a gRPC response; check the endpoint and the proxy in front of the broker`;
  return new PenstockError(httpCodes[status] ?? 'UNAVAILABLE', message);
}

/** What the end of a call says; undefined: all is well. */
export function trailersError(trailers: IncomingHttpHeaders): PenstockError | undefined {
  if (trailers['grpc-status'] === undefined) return endedEarly();
  const code = Number(trailers['grpc-status']);
  if (code === 0) return undefined;
  let message = String(trailers['grpc-message'] ?? '');
  try {
    message = decodeURIComponent(message);
  } catch {
    // It has a bare %, and is readable as it is.
  }
  const bytes = Buffer.from(String(trailers['grpc-status-details-bin'] ?? ''), 'base64');
  const error = statusError(code, message, decodeStatus(new Reader(bytes), bytes.length).details);
  // A broker that stops cancels what it has no time to answer.
  if (error.code === 'CANCELLED') {
    return new PenstockError('UNAVAILABLE', `the broker cancelled the call and may be shutting down: ${message}`);
  }
  return error;
}
