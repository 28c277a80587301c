// Reads lists that come a page at a time.
import type { Task, TaskFilter } from '../gen/api';
import { call } from './connect';
import { num, stateOf, type State } from './values';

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

export interface TaskCounts {
  values: Map<State, number>;
  /** Counting stopped at the request limit. */
  partial: boolean;
  elapsedMs: number;
}

export async function countTasks(filter: TaskFilter, maxRequests: number, signal: AbortSignal): Promise<TaskCounts> {
  const start = performance.now();
  const values = new Map<State, number>();
  let pageToken: string | undefined;
  for (let requests = 0; requests === 0 || (pageToken && requests < maxRequests); requests++) {
    const page = await call('TaskService/SearchTasks', { filter, countOnly: true, pageToken }, signal);
    for (const { state, count } of page.counts ?? []) {
      values.set(stateOf(state), num(values.get(stateOf(state))) + num(count));
    }
    pageToken = page.nextPageToken;
  }
  return { values, partial: !!pageToken, elapsedMs: performance.now() - start };
}

/** The filters that remain to be searched, and the position within the first. */
export interface TaskCursor {
  filters: TaskFilter[];
  token?: string;
}

// Each request scans a bounded number of tasks. After this many, the user decides whether to continue.
const callsAtOnce = 40;

export async function findTasks(
  from: TaskCursor,
  wanted: number,
  signal: AbortSignal,
): Promise<Part<Task, TaskCursor>> {
  const items: Task[] = [];
  let { filters, token } = from;
  for (let calls = 0; filters.length > 0 && items.length < wanted && calls < callsAtOnce; calls++) {
    const page = await call(
      'TaskService/SearchTasks',
      { filter: filters[0], pageSize: Math.min(1000, wanted - items.length), pageToken: token },
      signal,
    );
    items.push(...(page.tasks ?? []));
    token = page.nextPageToken;
    if (!token) filters = filters.slice(1);
  }
  return { items, next: filters.length > 0 ? { filters, token } : undefined };
}
