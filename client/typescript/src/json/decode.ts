// Reads JSON without rounding integers: those beyond Number.MAX_SAFE_INTEGER become bigints.
import { isUtf8 } from 'node:buffer';
import { invalidField } from '../errors';

/** Throws a SyntaxError for invalid JSON, and a PenstockError for a number that JavaScript cannot represent. */
export function fromJson(bytes: Buffer, field: string): unknown {
  const text = bytes.toString();
  if (text.includes('\uFFFD') && !isUtf8(bytes)) throw new SyntaxError('invalid UTF-8');
  const value: unknown = JSON.parse(text);
  // A reviver makes parsing several times slower, so it runs only where a number needs it.
  if (!hasUnsafeNumber(value)) return value;
  const exact: unknown = JSON.parse(text, reviveInteger);
  rejectInfinity(exact, field);
  return exact;
}

function hasUnsafeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  if (typeof value !== 'object' || value === null) return false;
  if (Array.isArray(value)) return value.some(hasUnsafeNumber);
  for (const key in value) if (hasUnsafeNumber((value as Record<string, unknown>)[key])) return true;
  return false;
}

function reviveInteger(_key: string, value: unknown, { source = '' }: { source?: string } = {}): unknown {
  return !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value;
}

function rejectInfinity(value: unknown, path: string): void {
  if (value === Infinity || value === -Infinity)
    throw invalidField(path, 'is too large for a JavaScript number; send it as a string');
  if (typeof value !== 'object' || value === null) return;
  for (const [key, part] of Object.entries(value))
    rejectInfinity(part, Array.isArray(value) ? `${path}[${key}]` : `${path}.${key}`);
}
