// What the error of an enqueue request says about its tasks.
import { PenstockError, type ErrorCode } from '../errors';
import { isRefusedForNow } from '../rpc/calls';

const rejections = new Set<ErrorCode>([
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'PERMISSION_DENIED',
  'RESOURCE_EXHAUSTED',
  'FAILED_PRECONDITION',
  'OUT_OF_RANGE',
  'UNIMPLEMENTED',
]);

const sizeLimits = new Set(['max_waiting', 'max_waiting_bytes', 'max_stored_bytes', 'quota.stored_bytes']);

/** A queue or a quota is too full for the request, but may have room for a part of it. */
export function lacksRoom(error: PenstockError): boolean {
  return sizeLimits.has(error.limit ?? '');
}

/** Nothing of a `rejected` request is stored, but a part of it may be acceptable. */
export function outcomeOf(error: unknown): 'rejected' | 'unsent' | 'unknown' {
  if (!(error instanceof PenstockError) || error.message.endsWith('the outcome is unknown')) return 'unknown';
  // Fewer tasks would wait as long for a busy broker.
  if (isRefusedForNow(error) && !lacksRoom(error) && error.limit !== 'quota.enqueue_rate') return 'unsent';
  if (rejections.has(error.code)) return 'rejected';
  return error.code === 'UNAUTHENTICATED' || error.message.includes('nothing was sent') ? 'unsent' : 'unknown';
}
