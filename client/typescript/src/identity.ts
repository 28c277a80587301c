// Bundles and workspace packages put several copies of the library into one process. They recognize each other's objects
// and share state through the global symbol registry, so the names given here must never change.

/** The prototypes of the library's errors, by class name. */
export const libraryClasses = new Map<string, object>();

/** Makes `instanceof` accept this class's instances from any copy. Every exported class calls it in a static block. */
export function brand(type: { prototype: object }, name: string): void {
  const key = Symbol.for(`penstock.class.${name}`);
  Object.defineProperty(type.prototype, key, { value: true });
  if (type.prototype instanceof Error) libraryClasses.set(name, type.prototype);
  // Minifiers rename classes, and an error's type is the name of its class.
  Object.defineProperty(type, 'name', { value: name });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      // An application's subclass inherits this method, and must not match every instance of its base.
      // The method of Error is the standard one, or the extension of steps/failures/classes.ts.
      if (this !== type) return Error[Symbol.hasInstance].call(this, value);
      return typeof value === 'object' && value !== null && key in value;
    },
  });
}

/** Returns the one value of this name that all copies use. */
export function shared<Value>(name: string, create: () => Value): Value {
  const key = Symbol.for(`penstock.shared.${name}`);
  if (!(key in globalThis)) Object.defineProperty(globalThis, key, { value: create() });
  return Reflect.get(globalThis, key) as Value;
}
