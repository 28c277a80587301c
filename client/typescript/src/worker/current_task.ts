import { AsyncLocalStorage } from 'node:async_hooks';
import { shared } from '../identity';
import type { TaskContext } from './task_context';

/** @internal */
export const taskStorage = shared('taskStorage', () => new AsyncLocalStorage<TaskContext | undefined>());

/** The task whose handler, middleware or hook has called this code. Undefined elsewhere, and in a batch handler. */
export function currentTask(): TaskContext | undefined {
  return taskStorage.getStore();
}
