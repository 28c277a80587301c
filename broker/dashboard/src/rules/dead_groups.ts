// Groups dead and failing tasks whose errors differ only in ids, numbers and addresses.
import type { Task } from '../gen/api';
import { stripAnsi } from '../text/ansi';
import { deadReasonOf } from '../text/task';

export interface DeadGroup {
  key: string;
  queue: string;
  /** The queue in which dead-lettered tasks have failed. */
  source?: string;
  type: string;
  errorType: string;
  /** The first line of the error's message, with "…" where the tasks differ. Empty if they have no error. */
  message: string;
  /** What stands for the "…", the most frequent first. Empty if all tasks have the same message. */
  variants: { text: string; tasks: number }[];
  reasons: string[];
  tasks: Task[];
  lastEnd: string;
}

// Quoted text, or a word with a digit or an @ in it. The second alternative begins at a word's start only.
const variable = /("[^"]*"|(?<!\w)'[^']*'|(?<![\w@.+/-])[\w.+/-]*[\d@][\w@.+/-]*)/;
// In KeyError("email"), the quoted text is all that identifies the error. A program's output also has the error type.
const onlyQuoted = /^([\w.]*(Error|Exception): )?("[^"]*"|'[^']*')\s*$/;
// In "550 no such user", "HTTP 503" and "returned 402", the number is the kind of error.
const beforeStatusCode =
  /(^|\b(http|smtp|status|code|error|returned|response|responded|replied|got|received|with)\W{0,3})$/i;
// In 'column "email" is missing', the name belongs to the program and not to the task's data.
const beforeName =
  /\b(column|table|relation|constraint|field|attribute|property|argument|parameter|method|function|module|named)\W{0,3}$/i;

/** Fixed and variable pieces of a message, by turns. */
function piecesOf(task: Task): string[] {
  const [line = ''] = stripAnsi(task.lastError?.message ?? '')
    .trim()
    .split('\n');
  return onlyQuoted.test(line) ? [line] : line.split(variable);
}

function shapeOf(pieces: string[]): string[] {
  const isStatusCode = (at: number) => /^\d{3}$/.test(pieces[at] ?? '') && beforeStatusCode.test(pieces[at - 1] ?? '');
  const isName = (at: number) => /^["']?[a-z_]/i.test(pieces[at] ?? '') && beforeName.test(pieces[at - 1] ?? '');
  return pieces.map((piece, at) => (at % 2 === 0 || isStatusCode(at) || isName(at) ? piece : ''));
}

function variantsOf(messages: string[][], differs: boolean[]): DeadGroup['variants'] {
  if (!differs.includes(true)) return [];
  const byText = Map.groupBy(messages, (pieces) => pieces.filter((_, at) => differs[at]).join(' '));
  return [...byText].map(([text, { length }]) => ({ text, tasks: length })).sort((a, b) => b.tasks - a.tasks);
}

function describe(key: string, tasks: Task[]): DeadGroup {
  const { spec: { queue = '', type = '' } = {}, lastError: { type: errorType = '' } = {} } = tasks[0] ?? {};
  const messages = tasks.map(piecesOf);
  const [first = []] = messages;
  const differs = first.map((piece, at) => messages.some((pieces) => pieces[at] !== piece));
  return {
    ...{ key, queue, type, tasks },
    errorType: stripAnsi(errorType),
    source: tasks[0]?.deadLetterSource,
    message: first.map((piece, at) => (differs[at] ? '…' : piece)).join(''),
    variants: variantsOf(messages, differs),
    reasons: [...new Set(tasks.map(deadReasonOf))].filter(Boolean),
    lastEnd: tasks.reduce((last, { endTime = '' }) => (endTime > last ? endTime : last), ''),
  };
}

/** The largest group comes first. */
export function groupDead(tasks: Task[]): DeadGroup[] {
  const groups = new Map<string, Task[]>();
  for (const task of tasks) {
    const cause = task.lastError ? [task.lastError.type, shapeOf(piecesOf(task))] : task.deadReason;
    const key = JSON.stringify([task.spec?.queue, task.deadLetterSource, task.spec?.type, cause]);
    const members = groups.get(key) ?? [];
    members.push(task);
    groups.set(key, members);
  }
  return [...groups].map(([key, members]) => describe(key, members)).sort((a, b) => b.tasks.length - a.tasks.length);
}
