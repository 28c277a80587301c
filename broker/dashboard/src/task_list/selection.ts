import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Task } from '../gen/api';

export interface Selection {
  tasks: Task[];
  has: (task: Task) => boolean;
  set: (tasks: Task[], selected: boolean) => void;
  /** With `range`, also applies to the rows between this task and the one toggled before. */
  toggle: (task: Task, range: boolean) => void;
  clear: () => void;
}

/** The selected rows of a list. A task that leaves the list also leaves the selection. */
export function useSelection(rows: Task[] | undefined): Selection {
  const [ids, setIds] = useState(new Set<string | undefined>());
  const anchor = useRef<string | undefined>(undefined);
  const all = rows ?? [];
  const has = (task: Task) => ids.has(task.taskId);
  const tasks = all.filter(has);
  const select = (chosen: Task[]) => setIds(new Set(chosen.map(({ taskId }) => taskId)));
  useLayoutEffect(() => {
    if (tasks.length < ids.size) select(tasks);
  }, [rows]);
  const set = (changed: Task[], selected: boolean) =>
    select(selected ? [...tasks, ...changed] : tasks.filter((task) => !changed.includes(task)));
  return {
    tasks,
    has,
    set,
    toggle(task, range) {
      const from = range && tasks.length > 0 ? all.findIndex(({ taskId }) => taskId === anchor.current) : -1;
      const to = all.indexOf(task);
      set(from < 0 ? [task] : all.slice(Math.min(from, to), Math.max(from, to) + 1), !has(task));
      anchor.current = task.taskId;
    },
    clear: () => select([]),
  };
}
