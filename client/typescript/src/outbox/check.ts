// Rejects what any broker would reject, while the task's transaction can still roll back.
import { invalidField, shown } from '../errors';

/** The checked fields of a TaskSpec in its JSON form, where times are strings. */
export interface JsonSpec {
  contentType?: string;
  headers?: Record<string, string>;
  priority?: number;
  cost?: number;
  key?: string;
  group?: string;
  tags?: string[];
  workerLabels?: Record<string, string>;
  runTime?: string;
  delay?: string;
  expireTime?: string;
  startWithin?: string;
  lifeTimeout?: string;
  runTimeout?: string;
  resultRetention?: string;
  retryPolicy?: JsonRetryPolicy;
  uniqueKey?: { key?: string; window?: string; scope?: string };
  workflow?: { steps?: { task?: JsonSpec }[] };
}

interface JsonRetryPolicy {
  maxAttempts?: number;
  initialBackoff?: string;
  maxBackoff?: string;
  multiplier?: number;
  jitter?: number;
  backoff?: string;
}

const day = 86_400;
const year = 365 * day;
const label = /^[\w.:\-/]{1,64}$/;

/** The limits are those of task.proto. */
export function checkTaskOptions(spec: JsonSpec): void {
  checkRange('priority', spec.priority, 0, 9);
  checkRange('cost', spec.cost, 1, 1000, '; use namedCosts for larger amounts');
  checkTexts(spec);
  checkTimes(spec);
  checkLabels(spec.workerLabels ?? {});
  checkRetryPolicy(spec.retryPolicy ?? {});
  if (spec.uniqueKey !== undefined) {
    const { key = '', window = '0s', scope } = spec.uniqueKey;
    checkSize('uniqueKey', key, 1, 256);
    checkSeconds('uniqueKey.window', window, 0, year);
    if (scope !== undefined && parseFloat(window) > 0) {
      throw invalidField('uniqueKey.scope', 'applies only to keys without a window');
    }
  }
  for (const step of spec.workflow?.steps ?? []) checkTaskOptions(step.task ?? {});
}

function checkTexts({ tags = [], key = '', group = '', contentType = '', headers = {} }: JsonSpec): void {
  if (tags.length > 16) throw invalidField('tags', `must be at most 16, got ${tags.length}`);
  for (const tag of tags) checkSize('tags', tag, 1, 128);
  checkSize('key', key, 0, 256);
  checkSize('group', group, 0, 256);
  checkSize('contentType', contentType, 0, 128);
  for (const name of Object.keys(headers)) checkSize('headers', name, 1, 256);
  checkSize('headers', Object.entries(headers).flat().join(''), 0, 1 << 20);
}

function checkTimes(spec: JsonSpec): void {
  checkSeconds('delay', spec.delay, 0, 100 * year);
  checkSeconds('startWithin', spec.startWithin, 0.001, year);
  checkSeconds('lifeTimeout', spec.lifeTimeout, 0.001, year);
  checkSeconds('runTimeout', spec.runTimeout, 0.001, 30 * day);
  checkSeconds('resultRetention', spec.resultRetention, 0, year);
  if (spec.expireTime === undefined) return;
  if (spec.startWithin !== undefined) throw invalidField('startWithin', 'set startWithin or expireTime, not both');
  if (spec.runTime !== undefined && Date.parse(spec.expireTime) <= Date.parse(spec.runTime)) {
    throw invalidField('expireTime', 'must be after runTime');
  }
}

function checkLabels(labels: Record<string, string>): void {
  const entries = Object.entries(labels);
  if (entries.length > 8) throw invalidField('workerLabels', `must be at most 8, got ${entries.length}`);
  const invalid = entries.flat().find((text) => !label.test(text));
  if (invalid === undefined) return;
  throw invalidField('workerLabels', `keys and values must be 1 to 64 of A-Z a-z 0-9 . _ : - /, got ${shown(invalid)}`);
}

function checkRetryPolicy(policy: JsonRetryPolicy): void {
  const { initialBackoff = '0.001s', backoff = 'BACKOFF_EXPONENTIAL', maxAttempts = 0, multiplier = 0 } = policy;
  if (maxAttempts !== 0) checkRange('retryPolicy.maxAttempts', maxAttempts, 1, 1000);
  if (multiplier !== 0) checkRange('retryPolicy.multiplier', multiplier, 1, 100);
  checkRange('retryPolicy.jitter', policy.jitter, 0, 1);
  checkSeconds('retryPolicy.initialBackoff', initialBackoff, 0.001, 30 * day);
  checkSeconds('retryPolicy.maxBackoff', policy.maxBackoff, parseFloat(initialBackoff), year);
  if (multiplier !== 0 && backoff !== 'BACKOFF_EXPONENTIAL') {
    throw invalidField('retryPolicy.multiplier', 'applies only to exponential backoff; omit it');
  }
}

function checkRange(field: string, value: number | undefined, min: number, max: number, advice = ''): void {
  if (value === undefined || (value >= min && value <= max)) return;
  throw invalidField(field, `must be ${min} to ${max}, got ${value}${advice}`);
}

function checkSeconds(field: string, text: string | undefined, min: number, max: number): void {
  if (text === undefined || (parseFloat(text) >= min && parseFloat(text) <= max)) return;
  throw invalidField(field, `must be ${min}s to ${max}s, got ${text}`);
}

function checkSize(field: string, text: string, min: number, max: number): void {
  const size = Buffer.byteLength(text);
  if (size < min || size > max) throw invalidField(field, `must have ${min} to ${max} bytes, got ${size}`);
}
