import { findTasks, type Part, type TaskCursor } from '../api/lists';
import type { Task } from '../gen/api';
import { Note } from '../parts/bits';
import { useLoad } from '../state/load';
import { tasksHref } from '../state/route';
import { sentence } from '../text/format';
import { canBeUniqueKey } from './identifiers';

/** A text search can take long to reach an old task, so its text is also looked up in the index of unique keys. */
export function ExactMatch({ text, queue }: { text: string; queue: string | undefined }) {
  const filters = canBeUniqueKey(text) ? [{ queue, uniqueKey: text }] : [];
  const { data, error } = useLoad<Part<Task, TaskCursor>>({ load: ({ signal }) => findTasks({ filters }, 1, signal) }, [
    text,
    queue,
  ]);
  if (error?.away) return <Note tone="warn">{sentence(`Could not look up the unique key: ${error.message}`)}</Note>;
  if (!data?.items.length) return null;
  return (
    <Note tone="plain">
      <b>{text}</b> is a unique key. <a href={tasksHref({ queue, 'unique-key': text })}>View its tasks</a>
    </Note>
  );
}
