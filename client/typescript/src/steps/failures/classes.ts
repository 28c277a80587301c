// Gives a stored error its class, by name. No constructor is called.
import { invalidField, shown } from '../../errors';
import { libraryClasses, shared } from '../../identity';

/** `origin` is 0 for a class of the application and 1 for one of the library. Older releases stored a checksum. */
export type ClassId = [name: string, origin: number];

const registered = shared('registeredErrors', () => new Map<string, Set<object>>());
/** The class of each name that a step has last thrown in this process. */
const thrown = new Map<string, object>();
/** The class names of restored errors. Their classes may be unknown, or defined again in each run. */
const restored = shared('restoredErrorNames', () => new WeakMap<object, string[]>());
const builtIn = [Error, AggregateError, DOMException, RangeError, ReferenceError, SyntaxError, TypeError, URIError];

/**
 * Makes replays restore errors of these classes with their methods, also in a process that has never thrown one.
 * `instanceof` works without it for subclasses of Error, by class name.
 */
export function registerErrors(...classes: (abstract new (...args: never[]) => object)[]): void {
  for (const type of classes) {
    if (typeof type !== 'function' || !type.prototype || type.name === '')
      throw invalidField('classes', `must be named classes, got ${shown(type)}`);
    registered.set(type.name, (registered.get(type.name) ?? new Set<object>()).add(type.prototype as object));
  }
}

/** The prototypes of a value, nearest first, without `Object.prototype`. */
export function prototypesOf(value: object): object[] {
  const prototype = Object.getPrototypeOf(value) as object | null;
  return prototype === null || Object.getPrototypeOf(prototype) === null ? [] : [prototype, ...prototypesOf(prototype)];
}

export function classesOf(value: object): ClassId[] {
  return prototypesOf(value).flatMap((prototype): ClassId[] => {
    const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
    if (typeof type !== 'function') return [];
    if (Object.hasOwn(prototype, Symbol.for(`penstock.class.${type.name}`))) return [[type.name, 1]];
    thrown.set(type.name, prototype);
    return [[type.name, 0]];
  });
}

function find([name, origin]: ClassId): object | undefined {
  return (
    (origin === 0 ? undefined : libraryClasses.get(name)) ??
    [...(registered.get(name) ?? [])].at(-1) ??
    builtIn.find((type) => type.name === name)?.prototype ??
    thrown.get(name)
  );
}

/** Gives `error` the nearest class of `chain` that this process knows. */
export function restoreClass(error: object, chain: ClassId[]): void {
  const prototype = chain.map(find).find(Boolean);
  if (prototype !== undefined) Object.setPrototypeOf(error, prototype);
  const names = chain.map(([name]) => name);
  if (names.every((name) => builtIn.some((type) => type.name === name))) return;
  restored.set(error, names);
  if (!Object.hasOwn(Error, Symbol.hasInstance))
    Reflect.defineProperty(Error, Symbol.hasInstance, { value: hasInstance, configurable: true, writable: true });
}

/** Subclasses of Error inherit this. It differs from the standard only for restored errors. */
function hasInstance(this: { name: string; prototype: object }, value: object): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
  const at = restored.get(value)?.indexOf(this.name) ?? -1;
  if (at < 0 || this.name === '' || registered.get(this.name)?.has(this.prototype) === false) return false;
  if (at === 0) Reflect.setPrototypeOf(value, this.prototype);
  return true;
}
