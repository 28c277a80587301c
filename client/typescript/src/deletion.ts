// Deletes tasks by ID or unique key.
import { randomUUID } from 'node:crypto';
import { taskServiceDeleteTask, taskServicePreviewDeleteTask, type DeleteTaskResponse } from './gen/messages';
import type { Selector } from './lookup';
import type { CallOptions, Calls } from './rpc/calls';
import type { Deletion } from './task_types';

export async function deleteTasks(calls: Calls, selector: Selector, options: CallOptions): Promise<Deletion> {
  const response = await calls.ask(taskServiceDeleteTask, { ...selector, requestId: randomUUID() }, options);
  if ('taskId' in selector) response.deleted = 1; // A retry reports 0.
  return toDeletion(response);
}

export async function previewDeletion(calls: Calls, selector: Selector, options: CallOptions): Promise<Deletion> {
  return toDeletion((await calls.ask(taskServicePreviewDeleteTask, selector, options)).preview!);
}

function toDeletion(response: DeleteTaskResponse): Deletion {
  return { ...response, related: response.related ?? { deleted: 0, pending: 0, kept: 0 } };
}
