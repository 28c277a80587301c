// Validates named costs. The limits are those of TaskSpec.named_costs.
import { invalidField, shown } from '../errors';
import { isRecord } from '../options';
import type { AnyCost, NamedCosts, TaskOptions } from '../task_types';

export const amountMax = 1e12;
const unitsMax = 8;
const unitName = /^[\w.:\-/]{1,64}$/;

export function checkCosts(costs: NamedCosts, field: string): void {
  if (!isRecord(costs)) throw invalidField(field, `must be an object such as { tokens: 12000 }, got ${shown(costs)}`);
  const entries = Object.entries(costs);
  if (entries.length > unitsMax)
    throw invalidField(field, `must have at most ${unitsMax} units, got ${entries.length}`);
  for (const [unit, amount] of entries) {
    if (!unitName.test(unit))
      throw invalidField(field, `a unit must have 1 to 64 characters of A-Z a-z 0-9 . _ : - /, got ${shown(unit)}`);
    if (!Number.isInteger(amount) || amount < 0 || amount > amountMax)
      throw invalidField(field, `'${unit}' must be an integer from 0 to ${amountMax}, got ${shown(amount)}`);
  }
}

/** Moves the units of the option `cost` to `namedCosts`. */
export function splitCost({ cost, namedCosts }: TaskOptions<AnyCost>): { cost?: number; namedCosts?: NamedCosts } {
  if (namedCosts !== undefined) checkCosts(namedCosts, 'namedCosts');
  if (!isRecord(cost)) return { cost, namedCosts };
  const merged = { ...namedCosts, ...cost };
  checkCosts(merged, 'cost');
  return { cost: undefined, namedCosts: merged };
}

/** For options that the application can read back, in which `cost` is a number. */
export function withNumericCost<Options extends TaskOptions<AnyCost>>(
  options: Options,
): Omit<Options, 'cost'> & Pick<TaskOptions, 'cost'> {
  return (isRecord(options?.cost) ? { ...options, ...splitCost(options) } : options) as Options & TaskOptions;
}
