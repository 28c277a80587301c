// Describes what a deletion does besides deleting the selected tasks.
import { num } from '../api/values';
import type { RelatedTasks } from '../gen/api';
import { some } from './format';

/** Related tasks may also be among the selected ones. The broker's warnings cover the tasks that stay. */
export function relatedNotes(results: { related?: RelatedTasks; warnings?: string[] }[]): string[] {
  const deleted = results.reduce((sum, { related }) => sum + num(related?.deleted), 0);
  const warnings = new Set(results.flatMap(({ warnings = [] }) => warnings));
  return [...(deleted > 0 ? [`The deletion includes ${some(deleted, 'child or event task')}`] : []), ...warnings];
}

export const relatedOutcome = (deleted: number): string =>
  deleted > 0 ? ` The deletion included ${some(deleted, 'child or event task')}.` : '';

const queuesNamed = 10;

export function deniedNotes(queues: string[]): string[] {
  if (queues.length === 0) return [];
  const names = queues.slice(0, queuesNamed).join(', ') + (queues.length > queuesNamed ? ' and others' : '');
  return [`Matching tasks stay in ${some(queues.length, 'queue')} for which you lack permission: ${names}`];
}
