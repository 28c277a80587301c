// The cases of `step.select`.
import type { Span } from '../span';
import type { SignalCase, SleepCase } from './types';

/** A case that wins when a signal with this name arrives. */
export function onSignal<Value = unknown>(name: string): SignalCase<Value> {
  return { signal: name };
}

/** A case that wins when this time has passed. */
export function after(duration: Span): SleepCase {
  return { after: duration };
}
