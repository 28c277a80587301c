import type { Client } from '../client';
import { PenstockError } from '../errors';
import { checkOptions } from '../options';
import { elapsed } from '../rpc/pause';
import { toMillis, type Span } from '../span';
import { setTimeout } from '../timers';
import type { StepStatus } from '../workflows/types';

const pollInterval = 10;

/**
 * Resolves once a workflow is blocked and this step is running, so that `TestBroker.advance` affects the step. Rejects
 * if the task finishes first. Default timeout: 30 s.
 */
export async function waitForStep(
  client: Pick<Client, 'get' | 'getWorkflow'>,
  taskId: string,
  name: string,
  options: { timeout?: Span } = {},
): Promise<StepStatus> {
  checkOptions(options, ['timeout']);
  const deadline = elapsed() + toMillis(options.timeout ?? '30s', 'timeout');
  for (;;) {
    const step = (await client.getWorkflow(taskId)).steps.find((each) => each.name === name);
    const { state, stop, error = stop } = await client.get(taskId);
    if (state === 'blocked' && stop === undefined && step?.state === 'running') return step;
    const problem = `task ${taskId} is ${state}, and its step ${name} is ${step?.state ?? 'missing'}${error ? `: ${(stop ?? error).message}` : ''}`;
    if (['completed', 'cancelled', 'dead'].includes(state)) throw new PenstockError('FAILED_PRECONDITION', problem);
    if (elapsed() >= deadline) throw new PenstockError('DEADLINE_EXCEEDED', problem);
    await new Promise<void>((resolve) => setTimeout(resolve, pollInterval));
  }
}
