// Checks the arguments that steps of graphs and of durable handlers have in common.
import { withNumericCost } from '../costs/check';
import { invalidField, shown } from '../errors';
import { checkOptions } from '../options';
import * as shapes from '../shapes';
import { TaskDefinition, type TaskArguments } from '../task_definition';
import type { AnyCost, NewTask } from '../task_types';
import type { ChildOptions } from './types';

export type ChildTarget = string | TaskDefinition<TaskArguments>;

export function checkStepName(name: string, used: { has(name: string): boolean }): void {
  if (typeof name !== 'string' || !/^(?!\$)[^\p{Cc}\p{Surrogate}]+$/u.test(name) || Buffer.byteLength(name) > 256) {
    throw invalidField(
      'name',
      `must be 1 to 256 bytes, without control characters or a leading '$', got ${shown(name)}`,
    );
  }
  if (used.has(name)) throw invalidField('name', `'${name}' is used twice; give each step its own name`);
}

export function childTask(
  target: ChildTarget,
  payload: unknown,
  options: ChildOptions<AnyCost>,
  defaultQueue: string,
): NewTask {
  checkOptions(options, shapes.childOptions);
  if (typeof target === 'string')
    return { ...withNumericCost(options), queue: options.queue ?? defaultQueue, type: target, payload };
  if (target instanceof TaskDefinition) return target.with(payload as object, options);
  throw invalidField('type', `must be a task type, a task definition or workflow.define(), got ${shown(target)}`);
}
