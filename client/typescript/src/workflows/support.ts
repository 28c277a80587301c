// Fails closed with brokers that have no workflows.
import { PenstockError } from '../errors';
import { workflowServiceValidateWorkflow } from '../gen/messages';
import type { CallOptions, Calls } from '../rpc/calls';
import type { TaskFilter } from '../task_types';
import { hasCode } from '../upsert';

export function unsupported(cause: unknown): PenstockError {
  return new PenstockError('UNIMPLEMENTED', 'the broker does not support workflows; upgrade it', { cause });
}

/** An older broker would ignore `parent` and `workflows`, and match every task of the queue. */
export async function checkFilterSupport(calls: Calls, filter: TaskFilter, options: CallOptions): Promise<void> {
  if (!filter.parent && !filter.workflows) return;
  const task = { queue: filter.queue, workflow: { name: 'probe', steps: [{ name: 'probe', sleep: 0 }] } };
  try {
    await calls.ask(workflowServiceValidateWorkflow, { task }, options);
  } catch (error) {
    if (hasCode(error, 'UNIMPLEMENTED')) throw unsupported(error);
    // A rejection also shows that the broker has the service.
    if (!hasCode(error, 'PERMISSION_DENIED') && !hasCode(error, 'INVALID_ARGUMENT')) throw error;
  }
}
