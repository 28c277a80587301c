// The link from a task to its logs and trace. The broker has validated the template (web.task_link).
import type { Task } from '../gen/api';

/** Logs are written shortly before and after the times that the broker records, and by other clocks. */
const marginMs = 60_000;

const traceIdOf = ({ spec }: Task): string | undefined =>
  /^[\da-f]{2}-([\da-f]{32})-/.exec(spec?.headers?.traceparent ?? '')?.[1];

/** Undefined if the task lacks a value that the template uses. */
export function taskLink(template: string, task: Task, now: number): string | undefined {
  const values: Record<string, string | number | undefined> = {
    task_id: task.taskId,
    trace_id: traceIdOf(task),
    queue: task.spec?.queue,
    type: task.spec?.type,
    start_ms: task.createTime && Date.parse(task.createTime) - marginMs,
    end_ms: Math.round(task.endTime ? Date.parse(task.endTime) : now) + marginMs,
  };
  const placeholder = /\{(\w+)\}/g;
  if (!template || [...template.matchAll(placeholder)].some(([, name = '']) => !values[name])) return undefined;
  return template.replace(placeholder, (_, name: string) => encodeURIComponent(values[name] ?? ''));
}
