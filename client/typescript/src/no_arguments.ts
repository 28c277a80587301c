// Producers spell "no arguments" as an empty payload, `null` or `{}`. A handler with named arguments accepts all three.

/** The source of a function whose first parameter is an object pattern. */
const destructuring = /^[\w$\s]*\(\s*\{/;

/**
 * Returns the function that prepares a decoded payload for a handler. A handler takes named arguments if it belongs to
 * a task definition or destructures its payload. For any other handler `null` may be a value, and stays one.
 */
export function payloadNormalizer(
  handler: (...args: never[]) => unknown,
  isDefinition: boolean,
): (payload: unknown) => unknown {
  const source = Function.prototype.toString.call(handler);
  // A bound function hides its parameters, so `null` may still be a value.
  const isBound = /^function\b[^{]*\{\s*\[native code\]/.test(source);
  if (isBound && !isDefinition) {
    return handler.length === 0 ? (payload) => payload ?? undefined : (payload = {}) => payload;
  }
  // `length` counts the parameters before the first one with a default, and only undefined selects that default.
  const hasDefault = handler.length === 0 && /^[\w$\s]*\(\s*[\w${]/.test(source);
  if (hasDefault) return (payload) => payload ?? undefined;
  return isDefinition || destructuring.test(source) ? (payload) => payload ?? {} : (payload) => payload;
}
