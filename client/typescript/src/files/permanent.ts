// Errors about files that would recur in every attempt. They reject the task unless its handler catches them.
const permanent = new WeakSet<object>();

export function markPermanent(error: unknown): unknown {
  if (typeof error === 'object' && error !== null) permanent.add(error);
  return error;
}

export function isPermanentFileError(thrown: unknown): boolean {
  return permanent.has(thrown as object);
}
