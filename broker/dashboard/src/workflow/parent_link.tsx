import type { TaskParent } from '../gen/api';
import { workflowHref } from '../state/route';
import { count } from '../text/format';

/** Leads from a child to its step in the parent workflow. */
export const ParentLink = ({ parent: { taskId, step, index } }: { parent: TaskParent }) => (
  <a href={workflowHref(taskId, step)}>
    Step {step}
    {index !== undefined && `, index ${count(index)},`} of workflow <span class="id">{taskId}</span>
  </a>
);
