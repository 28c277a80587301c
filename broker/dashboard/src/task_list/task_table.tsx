import type { Action } from '../actions/action';
import { awaitsRedrive, bulkVerbs, selectionAction } from '../actions/bulk';
import type { Task } from '../gen/api';
import { Actions } from '../parts/bits';
import { Table } from '../parts/table';
import { maySomewhere, session } from '../state/session';
import { count } from '../text/format';
import { selectColumn, taskColumns } from './columns';
import type { Selection } from './selection';

interface Props {
  tasks: Task[];
  selection: Selection;
  /** Shown while nothing is selected, like `actions`. */
  summary: string;
  actions: Action[];
  more?: () => void;
  busy?: boolean;
}

const selectedActions = ({ tasks, clear }: Selection): Action[] =>
  bulkVerbs(tasks.every(awaitsRedrive)).map((verb) => {
    const action = selectionAction(verb, tasks);
    return {
      ...action,
      verb: `${action.verb} selected`,
      async run(run) {
        const outcome = await action.run(run);
        clear();
        return outcome;
      },
    };
  });

export function TaskTable({ tasks, selection, summary, actions, more, busy }: Props) {
  const selectable = maySomewhere('operate') && !session.value.data?.readOnly;
  const selected = selection.tasks.length;
  return (
    <div class="task-table">
      <div class={selected > 0 ? 'toolbar active' : 'toolbar'}>
        <span>{selected > 0 ? `${count(selected)} selected` : summary}</span>
        <Actions of={selected > 0 ? selectedActions(selection) : actions} />
        {selected > 0 && (
          <button type="button" onClick={selection.clear}>
            Clear selection
          </button>
        )}
      </div>
      <Table
        label="Tasks"
        columns={selectable ? [selectColumn(selection), ...taskColumns] : taskColumns}
        rows={tasks}
        id={({ taskId }) => taskId}
        {...{ more, busy }}
      />
    </div>
  );
}
