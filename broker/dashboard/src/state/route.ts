// The address holds the whole view: #/PAGE/NAME?PARAMETERS.
import { Store } from './store';

export interface Route {
  page: string;
  /** Of the one queue, task, schedule or throttle that is shown. */
  name: string;
  params: Params;
}

export type Params = Record<string, string | undefined>;

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function current(): Route {
  const [, page = '', name = '', query = ''] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  return { page, name: decode(name), params: Object.fromEntries(new URLSearchParams(query)) };
}

export const route = new Store(current());

addEventListener('hashchange', () => route.set(current()));

export function href(page: string, name = '', params: Params = {}): string {
  const given = Object.entries(params).filter((entry): entry is [string, string] => !!entry[1]);
  const query = new URLSearchParams(given).toString();
  return `#/${page}${name && `/${encodeURIComponent(name)}`}${query && `?${query}`}`;
}

export const queueHref = (name: string | undefined) => href('queues', name);
export const taskHref = (id: string | undefined) => href('tasks', id);
export const workflowHref = (id: string | undefined, step?: string) => href('workflows', id, { step });
export const tasksHref = ({ workflows, ...filter }: Params) => href(workflows ? 'workflows' : 'tasks', '', filter);

export function go(address: string): void {
  location.hash = address;
}

/** Changes the view of this page, such as its order, without a step in the browser's history. */
export function setParams(changes: Params): void {
  const { page, name, params } = route.value;
  history.replaceState(null, '', href(page, name, { ...params, ...changes }));
  route.set(current());
}
