// The broker decides what is wrong. The dashboard only names and links its findings.
import { enumWords } from '../api/values';
import type { Finding } from '../gen/api';
import { href, queueHref } from '../state/route';

export const isProblem = ({ severity }: Finding): boolean => severity === 'SEVERITY_PROBLEM';

export const toneOf = (finding: Finding): 'bad' | 'warn' => (isProblem(finding) ? 'bad' : 'warn');

/** "Queue mail", or "Broker". */
export function subjectOf({ kind, subject }: Finding): string {
  const word = enumWords(kind, 'KIND');
  return [word.charAt(0).toUpperCase() + word.slice(1), subject].filter(Boolean).join(' ');
}

/** The page about a finding's subject. The broker and the cluster have none but the overview. */
export function subjectHref({ kind, subject = '' }: Finding): string | undefined {
  switch (kind) {
    case 'KIND_QUEUE':
      return queueHref(subject);
    case 'KIND_SCHEDULE':
      return href('schedules', subject);
    case 'KIND_THROTTLE':
      return href('throttles', subject);
    case 'KIND_WORKER':
      return href('workers', '', { find: subject });
    case 'KIND_SOURCE':
      return href('sources', '', { find: subject });
    case 'KIND_BACKUP':
      return href('backups', '', { folder: subject });
    case 'KIND_QUOTA':
      return href('queues');
    default:
      return undefined;
  }
}
