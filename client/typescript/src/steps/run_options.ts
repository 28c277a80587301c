// Validates the options of `step.run`. The broker would see an invalid retry policy only after the body has failed.
import { checkCosts } from '../costs/check';
import { invalidField, shown } from '../errors';
import { isPermanentFileError } from '../files/permanent';
import { encodeRetryPolicy, type ApplyStepRequestRunInit } from '../gen/messages';
import { checkOptions } from '../options';
import * as shapes from '../shapes';
import { showMillis, toDelay, toMillis, type Span } from '../span';
import type { NamedCosts, RetryPolicy } from '../task_types';
import { Writer } from '../wire';
import { isInstance, orElse } from '../worker/error_report';
import { RejectError, Release, RetryError, Snooze } from '../worker/outcomes';
import type { StepOptions } from './types';

const day = 86_400_000;

export interface RunSettings {
  retryPolicy: RetryPolicy | undefined;
  once: boolean;
  timeout: number | undefined;
  namedCosts: NamedCosts | undefined;
}

function checkRange(field: string, value: number | undefined, min: number, max: number): void {
  if (value === undefined || (value >= min && value <= max)) return;
  throw invalidField(field, `must be from ${min} to ${max}, got ${shown(value)}`);
}

function millisIn(field: string, span: Span | undefined, min: number, max: number): number | undefined {
  const millis = span === undefined ? undefined : toMillis(span, field);
  if (millis === undefined || (millis >= min && millis <= max)) return millis;
  throw invalidField(field, `must be from ${showMillis(min)} to ${showMillis(max)}, got ${shown(span)}`);
}

export function toRunSettings(options: StepOptions): RunSettings {
  checkOptions(options, { maxAttempts: true, retryPolicy: shapes.taskOptions.retryPolicy, timeout: true, cost: true });
  if (options.cost !== undefined) checkCosts(options.cost, 'cost');
  const policy = { ...options.retryPolicy, maxAttempts: options.maxAttempts ?? options.retryPolicy?.maxAttempts };
  encodeRetryPolicy(new Writer(), policy);
  checkRange('maxAttempts', policy.maxAttempts, 1, 1000);
  checkRange('retryPolicy.multiplier', policy.multiplier, 1, 100);
  checkRange('retryPolicy.jitter', policy.jitter, 0, 1);
  const initial = millisIn('retryPolicy.initialBackoff', policy.initialBackoff, 1, 30 * day);
  millisIn('retryPolicy.maxBackoff', policy.maxBackoff, initial ?? 1, 365 * day);
  if (policy.multiplier !== undefined && (policy.backoff ?? 'exponential') !== 'exponential')
    throw invalidField('retryPolicy.multiplier', 'requires exponential backoff');
  return {
    retryPolicy: Object.values(policy).some((value) => value !== undefined) ? policy : undefined,
    once: policy.maxAttempts === 1,
    timeout: millisIn('timeout', options.timeout, 1, 365 * day),
    namedCosts: options.cost && { ...options.cost },
  };
}

/** Whether a body asks to run again later without using an attempt. */
export function isPostponement(thrown: unknown): boolean {
  return isInstance(thrown, Snooze) || isInstance(thrown, Release);
}

/** How a failed body is retried. Without a policy, the handler sees the error at once. */
export function retryAfter(thrown: unknown, attempt: number, retryPolicy?: RetryPolicy): ApplyStepRequestRunInit {
  if (retryPolicy === undefined || isPostponement(thrown)) return {};
  // The policy of a single attempt keeps later runs from starting the body again.
  if ((isInstance(thrown, RejectError) || isPermanentFileError(thrown)) && retryPolicy.maxAttempts !== 1) return {};
  if (!isInstance(thrown, RetryError)) return { retryPolicy, attempt };
  return { retryPolicy, attempt, retryAfter: orElse(() => toDelay(thrown.delay!), undefined), cool: thrown.cool };
}
