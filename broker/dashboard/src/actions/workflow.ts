import { call } from '../api/connect';
import { isUnfinished, stateOf, toBase64 } from '../api/values';
import type { GetWorkflowResponse, Step, Task } from '../gen/api';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import type { Action } from './action';
import { checkPayload } from './payload';

const acceptsSignal = ({ kind, state }: Step) =>
  kind === 'STEP_KIND_SIGNAL' && (state === 'STEP_STATE_RUNNING' || state === 'STEP_STATE_PENDING');

/**
 * Without `choices`, the user can enter any name. A signal carries the step that `receivers` shows for its name, so that
 * the broker refuses it if that step has received another one since.
 */
function sendSignal({ taskId = '', state, spec }: Task, receivers: Step[], choices: string[] | undefined): Action {
  const stepFor = (name: string | undefined) => receivers.find(({ type }) => type === name)?.name;
  return {
    offered: mayChange('signal', spec?.queue) && isUnfinished(stateOf(state)) && choices?.length !== 0,
    verb: 'Send signal',
    title: `Send a signal to ${taskId}`,
    text: 'The payload becomes the result of the step that waits for this signal. If no step is waiting yet, the signal is buffered.',
    fields: [
      { name: 'name', label: 'Signal name', required: true, choices, initial: receivers[0]?.type },
      { name: 'content-type', label: 'Content type', initial: 'application/json', hint: 'Optional' },
      { name: 'payload', label: 'Payload', initial: '{}', multiline: true },
    ],
    line: ({ name, payload, ...options }) =>
      command('workflow signal', [taskId, name || 'NAME', payload], {
        ...(payload ? options : {}),
        step: stepFor(name),
      }),
    async run({ values, requestId }) {
      const { name, payload, 'content-type': contentType } = values;
      if (payload) checkPayload(values);
      const value = payload ? { data: toBase64(payload), contentType } : undefined;
      await call('WorkflowService/SignalTask', { taskId, name, value, requestId, step: stepFor(name) });
      return { text: 'Signal sent.' };
    },
  };
}

export function signalWorkflow(task: Task, { steps = [], graph }: GetWorkflowResponse): Action {
  const waits = steps.filter(acceptsSignal);
  const running = waits.filter(({ state }) => state === 'STEP_STATE_RUNNING');
  if (!graph) return sendSignal(task, running, undefined);
  const receivers = [...new Set([...running, ...waits])];
  return sendSignal(task, receivers, [...new Set(receivers.map(({ type = '' }) => type))]);
}

export const signalStep = (task: Task, step: Step): Action =>
  sendSignal(task, [step], acceptsSignal(step) ? [step.type ?? ''] : []);

export const retryWorkflow = ({ taskId = '', state, spec, stop, endTime }: Task, fromStep?: string): Action => ({
  offered: mayChange('operate', spec?.queue) && (state === 'TASK_STATE_DEAD' || !!stop),
  verb: 'Retry workflow',
  title: `Retry ${taskId}`,
  text: 'Completed steps keep their results. Dead children are redriven, and missing ones are enqueued again. If a compensation has undone a step, retry from that step instead.',
  line: () => command('workflow retry', [taskId], { from: fromStep }),
  async run() {
    await call('WorkflowService/RetryWorkflow', { taskId, fromStep, failureTime: endTime ?? stop?.time });
    return { text: 'Workflow retried.' };
  },
});

export const retryFromStep = (task: Task, { name = '' }: Step): Action => ({
  ...retryWorkflow(task, name),
  verb: 'Retry from this step',
  title: `Retry ${task.taskId ?? ''} from step ${name}`,
  text: 'This step and all steps after it run again, even if they have completed, and their results are discarded. Other failed steps are retried too.',
});
