// Writes JSON that reads back as the same value, or throws an error that names the field.
import { types } from 'node:util';
import { invalidField, PenstockError, shown } from '../errors';
import { isRecord } from '../options';

/** Deeper values take the slow path, which detects cycles. */
const plainDepthMax = 64;
const unsupported = 'which JSON cannot represent';
const { isRawJSON } = JSON as JSON & { isRawJSON: (value: unknown) => boolean };

/** With `exact`, a type describes the value that is read back, so conversions such as that of a Date are rejected. */
export function toJson(value: unknown, field: string, sortKeys = false, exact = false): string {
  try {
    if (!sortKeys && isPlain(value, 0, exact)) return JSON.stringify(value);
    return write(value, '', field, { ancestors: new Set(), sortKeys, exact });
  } catch (error) {
    if (error instanceof PenstockError) throw error;
    const why = Error.isError(error) ? error.message : shown(error);
    throw invalidField(field, `cannot be encoded as JSON: ${why}`, { cause: error });
  }
}

/** Whether `JSON.stringify` writes the value as `write` would. */
function isPlain(value: unknown, depth: number, exact: boolean): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER && !Object.is(value, -0);
  if (typeof value !== 'object' || depth > plainDepthMax) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Array.prototype) {
    for (const item of value as unknown[]) if (!isPlain(item, depth + 1, exact)) return false;
    return true;
  }
  if (prototype !== Object.prototype) return !exact && prototype === Date.prototype && !Number.isNaN(Number(value));
  for (const key in value) {
    const part = (value as Record<string, unknown>)[key];
    if (part !== undefined && !isPlain(part, depth + 1, exact)) return false;
  }
  return true;
}

interface Walk {
  ancestors: Set<object>;
  sortKeys: boolean;
  exact: boolean;
}

function write(given: unknown, key: string, path: string, walk: Walk): string {
  const { ancestors, sortKeys, exact } = walk;
  const value = converted(given, key, path);
  const problem = problemOf(value) ?? (exact ? changeOf(given, value) : undefined);
  if (problem !== undefined) throw invalidField(path, problem);
  if (typeof value === 'bigint') return String(value);
  if (typeof value === 'number') return writeNumber(value);
  if (typeof value !== 'object' || value === null || isRawJSON(value)) return JSON.stringify(value);
  if (ancestors.has(value)) throw invalidField(path, `contains itself, ${unsupported}`);
  ancestors.add(value);
  const parts = Array.isArray(value)
    ? Array.from(value, (item, index) => write(item, String(index), `${path}[${index}]`, walk))
    : entriesOf(value, sortKeys)
        .filter(([, part]) => part !== undefined)
        .map(([name, part]) => `${JSON.stringify(name)}:${write(part, name, `${path}.${name}`, walk)}`);
  ancestors.delete(value);
  return Array.isArray(value) ? `[${parts.join()}]` : `{${parts.join()}}`;
}

function entriesOf(value: object, sortKeys: boolean): [string, unknown][] {
  const entries: [string, unknown][] = Object.entries(value);
  return sortKeys ? entries.sort(([a], [b]) => (a < b ? -1 : 1)) : entries;
}

function writeNumber(value: number): string {
  if (Object.is(value, -0)) return '-0';
  // Plain digits would claim an exact integer, and often a different one: 2 ** 60 prints as 1152921504606847000.
  return Math.abs(value) > Number.MAX_SAFE_INTEGER ? value.toExponential() : String(value);
}

/** Applies `toJSON` and unboxes primitives, as `JSON.stringify` does. */
function converted(value: unknown, key: string, path: string): unknown {
  if (value === null || (typeof value !== 'object' && typeof value !== 'bigint')) return value;
  if (ArrayBuffer.isView(value)) return value;
  if (types.isDate(value) && Number.isNaN(value.getTime()))
    throw invalidField(path, `is an invalid Date, ${unsupported}`);
  const { toJSON } = value as { toJSON?: unknown };
  const result: unknown = typeof toJSON === 'function' ? toJSON.call(value, key) : value;
  return types.isBoxedPrimitive(result) ? (result as object).valueOf() : result;
}

/** A class without methods is equal to its fields. */
function changeOf(given: unknown, value: unknown): string | undefined {
  if (types.isDate(given)) return 'is a Date, which would arrive as a string; use date.toISOString()';
  if (!Object.is(given, value)) return `is ${shown(given)}, which would arrive as another type; use value.toJSON()`;
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
  if (!hasMethods(Object.getPrototypeOf(value) as object | null)) return undefined;
  return `is ${shown(value)}, which would arrive without its methods; use a plain object, such as { ...value }`;
}

function hasMethods(prototype: object | null): boolean {
  const base = prototype && (Object.getPrototypeOf(prototype) as object | null);
  if (base === null) return false;
  return Object.getOwnPropertyNames(prototype).some((name) => name !== 'constructor') || hasMethods(base);
}

function problemOf(value: unknown): string | undefined {
  switch (typeof value) {
    case 'bigint':
      if (!Number.isSafeInteger(Number(value))) return undefined;
      return 'is a BigInt below 2^53, which would arrive as a number; send a number or a string';
    case 'number':
      return Number.isFinite(value) ? undefined : `is ${value}, ${unsupported}`;
    case 'undefined':
      return `is undefined, ${unsupported}; use null`;
    case 'function':
    case 'symbol':
      return `is a ${typeof value}, ${unsupported}`;
    case 'object':
      return value === null || Array.isArray(value) ? undefined : problemOfObject(value);
    default:
      return undefined;
  }
}

/** Avoids relying on `instanceof`, which fails for values from another realm, such as Jest's sandbox. */
function problemOfObject(value: object): string | undefined {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return undefined;
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value)) {
    return `is binary data, ${unsupported}; send a Uint8Array alone, or a Base64 string`;
  }
  if (Symbol.iterator in value || Symbol.asyncIterator in value)
    return `is ${shown(value)}, ${unsupported}; use an object or array`;
  if (types.isPromise(value)) return `is a Promise, ${unsupported}; await it`;
  if (Error.isError(value) || value instanceof Error) return `is an Error, ${unsupported}; send its message`;
  if (types.isRegExp(value)) return `is a RegExp, ${unsupported}; send it as a string`;
  if (Object.keys(value).length > 0) return undefined;
  const hidesState = !isRecord(value) || Object.getOwnPropertyNames(prototype).some((name) => name !== 'constructor');
  return hidesState ? `is ${shown(value)}, which would arrive as {}; use a plain object or add toJSON()` : undefined;
}
