import { asCallError, call } from '../api/connect';
import { reloadAll } from '../state/load';
import { go, href, queueHref, route, taskHref } from '../state/route';
import { status } from '../state/status';
import { canBeTaskId } from './identifiers';

/** A key such as a 13-digit order number looks like a task ID. Other errors are left to the task's page. */
const isTaskId = (taskId: string): Promise<boolean> =>
  call('TaskService/GetTask', { taskId }).then(
    () => true,
    (error: unknown) => !['not_found', 'invalid_argument', 'permission_denied'].includes(asCallError(error).code),
  );

async function search(text: string): Promise<void> {
  if (status.value.data?.queues.some(({ name }) => name === text)) return go(queueHref(text));
  const origin = route.value;
  const target = canBeTaskId(text) && (await isTaskId(text)) ? taskHref(text) : href('search', text);
  if (route.value !== origin) return;
  if (target === location.hash) reloadAll();
  else go(target);
}

export const SearchBox = () => (
  <input
    id="jump"
    type="search"
    aria-label="Find a task ID, unique key, tag or queue"
    placeholder="ID, key, tag or queue"
    autocomplete="off"
    autocapitalize="off"
    spellcheck={false}
    onKeyDown={({ key, currentTarget: input }) => {
      if (key !== 'Enter' || !input.value.trim()) return;
      void search(input.value.trim());
      input.value = '';
    }}
  />
);
