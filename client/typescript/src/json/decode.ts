// Reads JSON without rounding integers: those beyond Number.MAX_SAFE_INTEGER become bigints.
import { isUtf8 } from 'node:buffer';
import { invalidField } from '../errors';

const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Throws a SyntaxError for invalid JSON, and a PenstockError for a number that JavaScript cannot represent. */
export function fromJson(bytes: Buffer, field: string): unknown {
  const text = bytes.toString();
  if (text.includes('\uFFFD') && !isUtf8(bytes)) throw new SyntaxError('invalid UTF-8');
  const value: unknown = JSON.parse(text);
  if (!hasUnsafeNumber(value)) return value;
  // Node.js 20 gives a reviver no source text, so a second parse provides each number's literal.
  const quoted = text.replace(stringOrNumber, (token) => (token.startsWith('"') ? token : `"${token}"`));
  return restoreIntegers(value, JSON.parse(quoted), field);
}

function hasUnsafeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  if (typeof value !== 'object' || value === null) return false;
  if (Array.isArray(value)) return value.some(hasUnsafeNumber);
  for (const key in value) if (hasUnsafeNumber((value as Record<string, unknown>)[key])) return true;
  return false;
}

/** `literals` has the structure of `value`, with the source text in place of each number. */
function restoreIntegers(value: unknown, literals: unknown, path: string): unknown {
  if (typeof value === 'number' && hasUnsafeNumber(value)) {
    const literal = literals as string;
    if (/^-?\d+$/.test(literal)) return BigInt(literal);
    if (!Number.isFinite(value)) throw invalidField(path, 'is too large for a JavaScript number; send it as a string');
  } else if (typeof value === 'object' && value !== null) {
    const parts = value as Record<string, unknown>;
    for (const key of Object.keys(parts)) {
      const inner = Array.isArray(value) ? `${path}[${key}]` : `${path}.${key}`;
      parts[key] = restoreIntegers(parts[key], (literals as Record<string, unknown>)[key], inner);
    }
  }
  return value;
}
