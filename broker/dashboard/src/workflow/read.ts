import { call } from '../api/connect';
import type { GetWorkflowResponse } from '../gen/api';

const versionOf = ({ steps = [], unreadSignals = [] }: GetWorkflowResponse) =>
  JSON.stringify([
    steps.map(({ name, state, endTime }) => [name, state, endTime]),
    unreadSignals.map(({ name, sendTime }) => [name, sendTime]),
  ]);

/** Values cost the broker a read per step, so those of `before` are reused until a step or signal changes. */
export async function readWorkflow(
  taskId: string,
  before: GetWorkflowResponse | undefined,
  signal: AbortSignal | undefined,
): Promise<GetWorkflowResponse> {
  if (before) {
    const current = await call('WorkflowService/GetWorkflow', { taskId }, signal);
    if (versionOf(current) === versionOf(before)) {
      const steps = current.steps?.map((step, index) => ({ ...step, value: before.steps?.[index]?.value }));
      return { ...current, steps, unreadSignals: before.unreadSignals };
    }
  }
  return call('WorkflowService/GetWorkflow', { taskId, includeValues: true }, signal);
}
