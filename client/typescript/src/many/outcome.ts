// What the error of an enqueue request says about its tasks.
import { PenstockError, type ErrorCode } from '../errors';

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

/** Nothing of a `rejected` request is stored, but a part of it may be acceptable. */
export function outcomeOf(error: unknown): 'rejected' | 'unsent' | 'unknown' {
  if (!(error instanceof PenstockError) || error.message.endsWith('the outcome is unknown')) return 'unknown';
  if (rejections.has(error.code)) return 'rejected';
  return error.code === 'UNAUTHENTICATED' || error.message.includes('nothing was sent') ? 'unsent' : 'unknown';
}
