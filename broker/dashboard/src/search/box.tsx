import { asCallError, call } from '../api/connect';
import { reloadAll } from '../state/load';
import { go, href, route, taskHref } from '../state/route';
import { canBeOutboxUid, canBeTaskId } from './identifiers';

/** A unique key may look like a task ID or an outbox uid. Other errors are left to the task's page. */
const findTaskId = (taskId: string): Promise<string | undefined> =>
  call('TaskService/GetTask', { taskId }).then(
    ({ task }) => task?.taskId,
    (error: unknown) =>
      ['not_found', 'invalid_argument', 'permission_denied'].includes(asCallError(error).code) ? undefined : taskId,
  );

async function search(text: string): Promise<void> {
  const origin = route.value;
  const taskId = canBeTaskId(text) || canBeOutboxUid(text) ? await findTaskId(text) : undefined;
  const target = taskId ? taskHref(taskId) : href('search', text);
  if (route.value !== origin) return;
  if (target === location.hash) reloadAll();
  else go(target);
}

export const SearchBox = () => (
  <input
    id="jump"
    type="search"
    aria-label="Find a task ID, outbox uid, unique key, tag or queue"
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
