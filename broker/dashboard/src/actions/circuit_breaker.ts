// The circuit breaker's part of the throttle dialogs, and the action that closes circuits.
import { call } from '../api/connect';
import { num, seconds, toDuration } from '../api/values';
import type { CircuitBreaker, Throttle, UpdateThrottleRequest } from '../gen/api';
import { mayChange } from '../state/session';
import { command, type Options } from '../text/command';
import { exactSpan, some } from '../text/format';
import { ifGiven, parseCount, parseSpan } from '../text/parse';
import { changed, type Action, type Field, type Values } from './action';

const isEnabled = (values: Values) => values['circuit-breaker'] === 'on';

// Error types may contain commas and spaces.
const errorTypesIn = (values: Values) => (values['error-type'] ?? '').split(/\s*\n\s*/).filter(Boolean);

export function breakerFields(breaker?: CircuitBreaker): Field[] {
  const text = (duration: string | undefined) => duration && exactSpan(seconds(duration));
  const setting = (name: string, label: string, hint: string, initial: string | undefined): Field => {
    const path = `circuit_breaker.${name.replaceAll('-', '_')}`;
    return { name, label, path, hint, initial, required: !!initial, shown: isEnabled };
  };
  const errorTypes = breaker?.errorTypes?.join('\n');
  return [
    { name: 'circuit-breaker', label: 'Circuit breaker', choices: ['off', 'on'], initial: breaker ? 'on' : 'off' },
    setting('failure-percent', 'Failure threshold (%)', '50', breaker?.failurePercent?.toString()),
    setting('window', 'Window (attempts)', '20', breaker?.window?.toString()),
    setting('open-for', 'Initial open time', '10s', text(breaker?.openFor)),
    setting('max-open-for', 'Max open time', '5m', text(breaker?.maxOpenFor)),
    {
      ...setting('error-type', 'Error types, one per line', 'All failures', errorTypes),
      path: 'circuit_breaker.error_types',
      required: false,
      multiline: true,
    },
  ];
}

export function parseBreaker(values: Values): CircuitBreaker | undefined {
  if (!isEnabled(values)) return undefined;
  const duration = (name: string) => ifGiven(values[name], (text) => toDuration(parseSpan(text)));
  return {
    failurePercent: ifGiven(values['failure-percent'], parseCount),
    window: ifGiven(values.window, parseCount),
    openFor: duration('open-for'),
    maxOpenFor: duration('max-open-for'),
    errorTypes: errorTypesIn(values),
  };
}

/** The flags that set the entire circuit breaker. All are empty if it is off. */
export function breakerOptions(values: Values): Options {
  const given: Values = isEnabled(values) ? values : {};
  const settings = Object.fromEntries(breakerFields().map(({ name }) => [name, given[name]]));
  return { ...settings, 'circuit-breaker': isEnabled(values), 'error-type': errorTypesIn(given) };
}

export interface BreakerEdit {
  options: Options;
  request: () => UpdateThrottleRequest;
  /** For the update mask. */
  paths: string[];
}

/** Describes only the settings that differ from `before`, so that the broker keeps the others. */
export function editBreaker(before: CircuitBreaker | undefined, values: Values): BreakerEdit {
  const { 'circuit-breaker': switched, ...settings } = changed(breakerFields(before), values);
  if (switched === 'off') {
    return { options: { 'no-circuit-breaker': true }, request: () => ({ noCircuitBreaker: true }), paths: [] };
  }
  const errorTypes = errorTypesIn(settings);
  const allErrorTypes = settings['error-type'] === '';
  const setsValues = Object.values(settings).some(Boolean);
  const addsDefault = !!switched && !setsValues;
  return {
    options: {
      ...settings,
      'error-type': errorTypes,
      'all-error-types': allErrorTypes,
      'circuit-breaker': addsDefault,
    },
    request: () =>
      setsValues || addsDefault ? { circuitBreaker: parseBreaker({ ...settings, 'circuit-breaker': 'on' }) } : {},
    paths: [...(setsValues ? ['circuitBreaker'] : []), ...(allErrorTypes ? ['circuitBreaker.errorTypes'] : [])],
  };
}

/** Without a scope, closes all circuits of the throttle. */
export const resetCircuits = ({ name = '', queues = ['*'], openCircuits }: Throttle, scope?: string): Action => ({
  offered: num(openCircuits) > 0 && queues.every((queue) => mayChange('operate', queue)),
  verb: scope ? 'Reset' : 'Reset circuits',
  title: scope ? `Reset the circuit of ${scope}` : `Reset all circuits of ${name}`,
  text: 'Waiting tasks start without probes. If the service is still down, they use attempts until the circuit opens again.',
  line: () => command('throttle reset', [name], { scope }),
  async run() {
    const { closedCircuits } = await call('ThrottleService/ResetThrottle', { name, scope });
    return { text: `Closed ${some(num(closedCircuits), 'circuit')}.` };
  },
});
