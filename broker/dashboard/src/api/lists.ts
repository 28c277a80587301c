// Reads lists that come a page at a time.
import type { Task, TaskFilter } from '../gen/api';
import { call } from './connect';

/** All items of a list. `page` fetches the page with a token, and returns its items and the next token. */
export async function allPages<T>(page: (token?: string) => Promise<[T[] | undefined, string | undefined]>) {
  const all: T[] = [];
  let token: string | undefined;
  do {
    const [items = [], next] = await page(token);
    all.push(...items);
    token = next;
  } while (token);
  return all;
}

export const allQueues = (signal: AbortSignal) =>
  allPages(async (pageToken) => {
    const page = await call('AdminService/ListQueues', { pageSize: 1000, pageToken }, signal);
    return [page.queues, page.nextPageToken];
  });

/** What was read of a list that may be too long to read whole. */
export interface Part<T, Cursor> {
  items: T[];
  /** Where it goes on. Absent at its end. */
  next?: Cursor;
}

/** A search over many queues: those that are left, and the place in the first of them. */
export interface TaskCursor {
  queues: string[];
  token?: string;
}

// A call looks at up to 5,000 tasks. A search for something rare stops after so many calls and asks whether to go on.
const callsAtOnce = 40;

export async function findTasks(
  filter: TaskFilter,
  from: TaskCursor,
  wanted: number,
  signal: AbortSignal,
): Promise<Part<Task, TaskCursor>> {
  const items: Task[] = [];
  let { queues, token } = from;
  for (let calls = 0; queues.length > 0 && items.length < wanted && calls < callsAtOnce; calls++) {
    const page = await call(
      'TaskService/ListTasks',
      {
        filter: { ...filter, queue: queues[0] },
        pageSize: Math.min(1000, wanted - items.length),
        pageToken: token,
        includeLastError: true,
      },
      signal,
    );
    items.push(...(page.tasks ?? []));
    token = page.nextPageToken;
    if (!token) queues = queues.slice(1);
  }
  return { items, next: queues.length > 0 ? { queues, token } : undefined };
}
