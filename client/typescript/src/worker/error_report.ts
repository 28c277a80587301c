// Turns any thrown value into plain data of bounded size. Nothing here throws, whatever the value's getters do.
import { inspect } from 'node:util';
import { PenstockError } from '../errors';
import { RejectError, Release, RetryError, Snooze } from './outcomes';
import { cut, cutMiddle } from './text';

const typeBytesMax = 256;
const fieldBytesMax = 256;
const baseTypesMax = 32;
const fieldsMax = 16;
/** Bounds long and circular chains of causes. */
const errorsMax = 8;
const baseClasses = { Error, RejectError, RetryError };

export interface ErrorReport {
  type: string;
  /** The class that a copy extends, so that `instanceof` also works for an error from a sandbox. */
  base?: keyof typeof baseClasses;
  message: string;
  /** Empty for a value that is not an Error. */
  stack: string;
  /** The error's own primitive properties, such as `code`. */
  fields: Record<string, string | number | boolean>;
  cause?: ErrorReport;
  /** The members of an AggregateError. */
  errors?: ErrorReport[];
}

export function orElse<Value>(read: () => Value, fallback: Value): Value {
  try {
    return read();
  } catch {
    return fallback;
  }
}

/** `instanceof`, which itself throws for a revoked proxy. */
export function isInstance<Instance>(value: unknown, type: new (...args: never[]) => Instance): value is Instance {
  return orElse(() => value instanceof type, false);
}

/** Also recognizes errors of another realm: under jest, those of Node's own modules are not `instanceof Error`. */
export function isError(value: unknown): value is Error {
  if (typeof value !== 'object' || value === null) return false;
  if (Error.isError(value) || isInstance(value, Error)) return true;
  return orElse(() => Object.prototype.toString.call(value) === '[object DOMException]', false);
}

/** A retry would repeat the handler's work and fail in the same way. */
export function exceedsFollowUpLimit(thrown: unknown): boolean {
  return isInstance(thrown, PenstockError) && thrown.limit === 'followUps';
}

/** The outcome that a handler asked for. An AggregateError asks for one if all of its errors ask for the same kind. */
export function decisionIn(thrown: unknown): unknown {
  const errors = orElse<unknown[]>(
    () => (thrown instanceof AggregateError ? [...(thrown.errors as unknown[])] : [thrown]),
    [],
  );
  const agree = [Release, Snooze, RetryError, RejectError].some((type) =>
    errors.every((each) => isInstance<Error>(each, type)),
  );
  return agree ? errors[0] : undefined;
}

function textOf(read: () => unknown): string {
  return orElse(() => {
    const value = read();
    return typeof value === 'string' ? value : inspect(value, { breakLength: Infinity });
  }, '(unreadable)');
}

function typeOf(error: Error): string {
  if (error instanceof PenstockError) return error.code;
  const className = error.constructor.name;
  return ['', 'Error', 'DOMException'].includes(className) ? error.name : className;
}

/** The other names by which a circuit breaker may match an error: its base classes, and those of its causes. */
export function baseTypesOf(thrown: unknown): string[] {
  const names = new Set<string>();
  const collect = (): void => {
    for (let error = thrown, count = 0; isError(error) && count < errorsMax; error = error.cause, count++) {
      names.add(typeOf(error)).add(error.name);
      for (let type: unknown = error.constructor; typeof type === 'function'; type = Object.getPrototypeOf(type))
        names.add(type.name);
    }
  };
  orElse(collect, undefined);
  return [...names]
    .filter((name) => typeof name === 'string' && name !== '')
    .slice(0, baseTypesMax)
    .map((name) => cut(name, typeBytesMax));
}

/** The `name` of an error, which may differ from the name of its class. */
export function nameOf(thrown: unknown): string {
  const name = textOf(() => (isError(thrown) ? thrown.name : 'Error'));
  return cut(name, typeBytesMax);
}

function fieldsOf(error: Error): ErrorReport['fields'] {
  const fields: ErrorReport['fields'] = {};
  for (const [key, value] of Object.entries(error).slice(0, fieldsMax) as [string, unknown][]) {
    if (['name', 'message', 'stack', 'cause'].includes(key)) continue;
    if (typeof value === 'string') fields[key] = cut(value, fieldBytesMax);
    else if (typeof value === 'number' || typeof value === 'boolean') fields[key] = value;
  }
  return fields;
}

function stackOf(error: Error, message: string, bytesMax: number): string {
  const stack = textOf(() => error.stack ?? '');
  // The stack repeats the message, and a long one would displace the frames.
  const shortened = stack.replace(message, () => cutMiddle(message, 512));
  return cutMiddle(shortened, bytesMax);
}

/** Each message and each stack of the report has at most `bytesMax` bytes. */
export function reportError(thrown: unknown, bytesMax = 4096): ErrorReport {
  const seen = new Set<unknown>();
  const isNew = (value: unknown): boolean => value !== undefined && !seen.has(value) && seen.size < errorsMax;
  const visit = (value: unknown): ErrorReport => {
    seen.add(value);
    const message = textOf(() => (isError(value) ? value.message : value));
    const report: ErrorReport = { type: typeof value, message: cutMiddle(message, bytesMax), stack: '', fields: {} };
    if (!isError(value)) return report;
    const type = textOf(() => typeOf(value));
    report.type = cut(type, typeBytesMax);
    if (isInstance(value, RetryError)) report.base = 'RetryError';
    else if (isInstance(value, RejectError)) report.base = 'RejectError';
    report.stack = stackOf(value, message, bytesMax);
    report.fields = orElse(() => fieldsOf(value), {});
    const cause = orElse(() => value.cause, undefined);
    if (isNew(cause)) report.cause = visit(cause);
    const members = orElse<unknown[]>(() => {
      const { errors } = value as { errors?: unknown };
      return Array.isArray(errors) ? (errors.slice(0, errorsMax) as unknown[]) : [];
    }, []);
    for (const member of members) if (isNew(member)) (report.errors ??= []).push(visit(member));
    return report;
  };
  return visit(thrown);
}

/** The stacks of an error, its members and its causes. */
export function formatReport({ type, message, stack, cause, errors = [] }: ErrorReport): string {
  // A message that was assigned after construction is missing from the stack.
  const heading = stack !== '' && stack.includes(message.slice(0, 40)) ? [] : [`${type}: ${message}`];
  return [
    ...heading,
    ...(stack === '' ? [] : [stack]),
    ...errors.map((member) => `including ${formatReport(member)}`),
    ...(cause === undefined ? [] : [`caused by ${formatReport(cause)}`]),
  ].join('\n');
}

/** An Error with the report's content, for loggers and for errors from a child process. */
export function toError({ type, base = 'Error', message, stack, fields, cause, errors }: ErrorReport): Error {
  // Loggers take the type from the name of the class.
  const Named = Object.defineProperty(class extends Error {}, 'name', { value: type });
  Object.setPrototypeOf(Named.prototype, baseClasses[base].prototype);
  Object.defineProperty(Named.prototype, 'name', { value: type, writable: true });
  const error = Object.assign(new Named(message, cause && { cause: toError(cause) }), fields, { stack });
  return errors === undefined ? error : Object.defineProperty(error, 'errors', { value: errors.map(toError) });
}
