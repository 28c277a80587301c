// Turns changes into the values and the update mask of a request. The broker merges maps and nested settings.
import type { CircuitBreaker, QueueChange, ThrottleChange } from './admin_types';
import { invalidField } from './errors';
import type { QueueSettingsInit, TaskSpecInit } from './gen/messages';
import { isRecord } from './options';
import { addOptions, protoName } from './task_spec';
import type { AnyCost, ClearableOption, TaskChange } from './task_types';

const maps = new Set(['groupWeights', 'headers', 'workerLabels', 'namedCosts']);
const nested = new Set(['retryPolicy', 'events']);

/** Null and an empty object reset a setting. Inside an object, null resets one field or removes one entry. */
function split(change: object): { values: Record<string, unknown>; paths: string[] } {
  const values: Record<string, unknown> = {};
  const paths: string[] = [];
  for (const [name, value] of Object.entries(change) as [string, unknown][]) {
    if (value === undefined) continue;
    const path = protoName(name);
    if (!(maps.has(name) || nested.has(name)) || !isRecord(value)) {
      values[name] = value ?? undefined;
      paths.push(path);
      continue;
    }
    const named = Object.entries(value).filter(([, part]) => part !== undefined);
    const set = named.filter(([, part]) => part !== null);
    if (set.length > 0) values[name] = Object.fromEntries(set);
    if (named.length === 0 || (maps.has(name) && set.length === named.length)) paths.push(path);
    else paths.push(...named.map(([key]) => `${path}.${maps.has(name) ? key : protoName(key)}`));
  }
  return { values, paths };
}

export function queueChange(change: QueueChange): { settings: QueueSettingsInit; paths: string[] } {
  const { values, paths } = split(change);
  return { settings: values, paths: paths.map((path) => `settings.${path}`) };
}

/** Merges `times` and `task`, and resets the given paths. One that is reset as a whole is left out, which replaces it. */
export function schedulePaths(reset: readonly string[] = []): string[] {
  const merged = ['times', 'task'];
  const replaced = merged.filter((name) => reset.includes(name));
  return [...merged, ...reset]
    .map((path) => path.split('.'))
    .filter(([root]) => !replaced.includes(root!))
    .map((parts) => parts.map((part, at) => (at > 1 && maps.has(parts[1]!) ? part : protoName(part))).join('.'));
}

/** Null resets a field, as does an empty list. */
export function breakerChange(change: ThrottleChange['circuitBreaker']): {
  circuitBreaker?: CircuitBreaker;
  updateMask?: { paths: string[] };
} {
  if (!change) return {};
  const named = Object.entries<unknown>(change).filter(([, value]) => value !== undefined);
  return {
    circuitBreaker: Object.fromEntries(named.filter(([, value]) => value !== null)),
    updateMask: { paths: ['circuit_breaker', ...named.map(([name]) => `circuit_breaker.${protoName(name)}`)] },
  };
}

/** Copies changed task options to `spec`, and returns their paths. */
export function addChanges(
  spec: TaskSpecInit,
  { maxAttempts, ...change }: Omit<TaskChange<AnyCost>, 'queue' | 'payload' | 'clear' | 'revision' | 'release'>,
  clear: readonly ClearableOption[],
): string[] {
  if (maxAttempts !== undefined) change.retryPolicy = { ...change.retryPolicy, maxAttempts };
  if (isRecord(change.cost)) {
    change.namedCosts = { ...change.namedCosts, ...change.cost };
    change.cost = undefined;
  }
  const { values, paths } = split(change);
  const merged = clear.find((name) => (maps.has(name) || nested.has(name)) && values[name] !== undefined);
  if (merged !== undefined) {
    throw invalidField('clear', `cannot clear and set ${merged} in one update; set the entries to remove to null`);
  }
  addOptions(spec, values);
  return [...new Set([...paths, ...clear.map(protoName)])];
}
