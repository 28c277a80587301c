// Create-or-update, built from the API's two calls. It is safe when many processes run it at once.
import { PenstockError, type ErrorCode } from './errors';
import type { CallOptions } from './rpc/calls';
import { elapsed } from './rpc/pause';

/** `remaining` returns the options for the next call, so that all calls share one deadline. */
type Step<Result> = (remaining: () => CallOptions) => Promise<Result>;

export function sharedDeadline({ timeout, signal }: CallOptions): () => CallOptions {
  const deadline = elapsed() + timeout;
  return () => ({ timeout: Math.max(0, deadline - elapsed()), signal });
}

export async function upsert<Result>(
  options: CallOptions,
  update: Step<Result>,
  create: Step<Result>,
): Promise<Result> {
  const remaining = sharedDeadline(options);
  for (;;) {
    try {
      return await update(remaining);
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
    }
    try {
      return await create(remaining);
    } catch (error) {
      if (!hasCode(error, 'ALREADY_EXISTS') || remaining().timeout === 0) throw error;
    }
  }
}

export function hasCode(error: unknown, code: ErrorCode): error is PenstockError {
  return error instanceof PenstockError && error.code === code;
}
