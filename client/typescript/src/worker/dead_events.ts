// The typed form of the CloudEvent that a queue emits for a dead task. See docs/guides/events.md.
import type { Task } from '../task_types';

export const deadEventType = 'penstock.task.dead';

export interface DeadEvent {
  /** Identifies the event, which may be delivered more than once. */
  id: string;
  taskId: string;
  queue: string;
  type: string;
  attempts: number;
  reason: Task['deadReason'];
  /** Of the last attempt, if that failed. */
  error: { type: string; message: string } | undefined;
  tags: string[];
  group: string;
  key: string;
  uniqueKey: string;
}

interface CloudEvent {
  id: string;
  data: Pick<DeadEvent, 'queue' | 'type' | 'attempts'> &
    Partial<DeadEvent> & { task_id: string; dead_reason: DeadEvent['reason']; unique_key?: string };
}

export function toDeadEvent(payload: unknown): DeadEvent {
  const { id, data } = payload as CloudEvent;
  const { task_id: taskId, dead_reason: reason, unique_key: uniqueKey = '' } = data;
  const { queue, type, attempts, error, tags = [], group = '', key = '' } = data;
  return { id, taskId, queue, type, attempts, reason, error, tags, group, key, uniqueKey };
}
