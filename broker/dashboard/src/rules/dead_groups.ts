// Groups dead tasks whose errors differ only in ids, numbers and addresses.
import type { Task } from '../gen/api';
import { stripAnsi } from '../text/ansi';
import { deadReasonOf } from '../text/task';

export interface DeadGroup {
  key: string;
  queue: string;
  type: string;
  errorType: string;
  /** The first line of the error's message, with "…" where the tasks differ. Empty if they have no error. */
  message: string;
  reasons: string[];
  tasks: Task[];
  lastEnd: string;
}

// Quoted text, or a word with a digit or an @ in it. The second alternative begins at a word's start only.
const variable = /("[^"]*"|(?<!\w)'[^']*'|(?<![\w@.+/-])[\w.+/-]*[\d@][\w@.+/-]*)/;
// In KeyError("email"), the quoted text is all that identifies the error. A program's output also has the error type.
const onlyQuoted = /^([\w.]*(Error|Exception): )?("[^"]*"|'[^']*')\s*$/;
// In "550 no such user" and "HTTP 503", the number is the kind of error.
const beforeStatusCode = /(^|\b(http|smtp|status|code|error)\W{0,3})$/i;

/** Fixed and variable pieces of a message, by turns. */
function piecesOf(task: Task): string[] {
  const [line = ''] = stripAnsi(task.lastError?.message ?? '')
    .trim()
    .split('\n');
  return onlyQuoted.test(line) ? [line] : line.split(variable);
}

function shapeOf(pieces: string[]): string[] {
  const isStatusCode = (at: number) => /^\d{3}$/.test(pieces[at] ?? '') && beforeStatusCode.test(pieces[at - 1] ?? '');
  return pieces.map((piece, at) => (at % 2 === 0 || isStatusCode(at) ? piece : ''));
}

function describe(key: string, tasks: Task[]): DeadGroup {
  const { spec: { queue = '', type = '' } = {}, lastError: { type: errorType = '' } = {} } = tasks[0] ?? {};
  const [first = [], ...others] = tasks.map(piecesOf);
  const runs = [''];
  first.forEach((piece, at) => {
    runs.push(others.every((pieces) => pieces[at] === piece) ? (runs.pop() ?? '') + piece : '');
  });
  return {
    ...{ key, queue, type, tasks },
    errorType: stripAnsi(errorType),
    message: runs.join('…'),
    reasons: [...new Set(tasks.map(deadReasonOf))],
    lastEnd: tasks.reduce((last, { endTime = '' }) => (endTime > last ? endTime : last), ''),
  };
}

/** The largest group comes first. */
export function groupDead(tasks: Task[]): DeadGroup[] {
  const groups = new Map<string, Task[]>();
  for (const task of tasks) {
    const cause = task.lastError ? [task.lastError.type, shapeOf(piecesOf(task))] : task.deadReason;
    const key = JSON.stringify([task.spec?.queue, task.spec?.type, cause]);
    const members = groups.get(key) ?? [];
    members.push(task);
    groups.set(key, members);
  }
  return [...groups].map(([key, members]) => describe(key, members)).sort((a, b) => b.tasks.length - a.tasks.length);
}
