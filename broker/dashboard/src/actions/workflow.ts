import { call } from '../api/connect';
import { isUnfinished, stateOf, toBase64 } from '../api/values';
import type { GetWorkflowResponse, Step, Task } from '../gen/api';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import type { Action, Field } from './action';
import { checkPayload } from './payload';

const acceptsSignal = ({ kind, state }: Step) =>
  kind === 'STEP_KIND_SIGNAL' && (state === 'STEP_STATE_RUNNING' || state === 'STEP_STATE_PENDING');

/** Without `choices`, the user can enter any name. */
const sendSignal = ({ taskId = '', state, spec }: Task, names: Pick<Field, 'choices' | 'initial'>): Action => ({
  offered: mayChange('signal', spec?.queue) && isUnfinished(stateOf(state)) && names.choices?.length !== 0,
  verb: 'Send signal',
  title: `Send a signal to ${taskId}`,
  text: 'The payload becomes the result of the step that waits for this signal. If no step is waiting yet, the signal is buffered.',
  fields: [
    { name: 'name', label: 'Signal name', required: true, ...names },
    { name: 'content-type', label: 'Content type', initial: 'application/json', hint: 'Optional' },
    { name: 'payload', label: 'Payload', initial: '{}', multiline: true },
  ],
  line: ({ name, payload, ...options }) =>
    command('workflow signal', [taskId, name || 'NAME', payload], payload ? options : {}),
  async run({ values, requestId }) {
    const { name, payload, 'content-type': contentType } = values;
    if (payload) checkPayload(values);
    const value = payload ? { data: toBase64(payload), contentType } : undefined;
    await call('WorkflowService/SignalTask', { taskId, name, value, requestId });
    return { text: 'Signal sent.' };
  },
});

export function signalWorkflow(task: Task, { steps = [], graph }: GetWorkflowResponse): Action {
  const receivers = steps.filter(acceptsSignal);
  const initial = (receivers.find(({ state }) => state === 'STEP_STATE_RUNNING') ?? receivers[0])?.type;
  const choices = graph ? [...new Set(receivers.map(({ type = '' }) => type))] : undefined;
  return sendSignal(task, { choices, initial });
}

export const signalStep = (task: Task, step: Step): Action =>
  sendSignal(task, { choices: acceptsSignal(step) ? [step.type ?? ''] : [], initial: step.type });

export const retryWorkflow = ({ taskId = '', state, spec, stop }: Task, fromStep?: string): Action => ({
  offered: mayChange('operate', spec?.queue) && (state === 'TASK_STATE_DEAD' || !!stop),
  verb: 'Retry workflow',
  title: `Retry ${taskId}`,
  text: 'Completed steps keep their results. Dead children are redriven, and missing ones are enqueued again. If a compensation has undone a step, retry from that step instead.',
  line: () => command('workflow retry', [taskId], { from: fromStep }),
  async run() {
    await call('WorkflowService/RetryWorkflow', { taskId, fromStep });
    return { text: 'Workflow retried.' };
  },
});

export const retryFromStep = (task: Task, { name = '' }: Step): Action => ({
  ...retryWorkflow(task, name),
  verb: 'Retry from this step',
  title: `Retry ${task.taskId ?? ''} from step ${name}`,
  text: 'This step and all steps after it run again, even if they have completed, and their results are discarded. Other failed steps are retried too.',
});
