// The results of the menu's search box. The lists load independently, because only unique keys have an index.
import { findTasks, type TaskCursor } from '../api/lists';
import type { Task } from '../gen/api';
import { Card, Heading } from '../parts/bits';
import { Loading } from '../parts/loading';
import { QueueTable } from '../parts/queue_table';
import { Table } from '../parts/table';
import { toFilter } from '../rules/filter';
import { useLongList } from '../state/long_list';
import { taskHref, tasksHref, type Params } from '../state/route';
import type { Status } from '../state/status';
import { taskColumns } from '../task_list/columns';
import { canBeOutboxUid, canBeTag, canBeUniqueKey } from './identifiers';

const pageSize = 10;

function Matches({ identifier, params }: { identifier: string; params: Params }) {
  const title = `Tasks with this ${identifier}`;
  const list = useLongList<Task, TaskCursor>(
    (from, signal) => findTasks(from ?? { filters: [toFilter(params)] }, pageSize, signal),
    [],
  );
  const { data, more, busy } = list;
  return (
    <Card title={title} tools={data?.items[0] && <a href={tasksHref(params)}>Open in the task list</a>}>
      <Loading of={list}>
        {({ items }) =>
          items.length > 0 ? (
            <div class="task-table">
              <Table
                label={title}
                columns={taskColumns}
                rows={items}
                id={({ taskId }) => taskId}
                {...{ more, busy, pageSize }}
              />
            </div>
          ) : more ? (
            <p class="muted">
              No matches so far.{' '}
              <button type="button" disabled={busy} onClick={more}>
                Continue searching
              </button>
            </p>
          ) : (
            <p class="muted">No retained task has this {identifier}.</p>
          )
        }
      </Loading>
    </Card>
  );
}

export function SearchResults({ text, status }: { text: string; status: Status }) {
  const queues = status.queues.filter(({ name = '' }) => name.toLowerCase().includes(text.toLowerCase()));
  return (
    <>
      <Heading title={`Results for "${text}"`} />
      {queues.length > 0 && (
        <Card title="Queues">
          <QueueTable queues={queues} />
        </Card>
      )}
      {canBeUniqueKey(text) && <Matches identifier="unique key" params={{ 'unique-key': text }} />}
      {canBeTag(text) && <Matches identifier="tag" params={{ tag: text }} />}
      <p>
        Unique keys and tags must match exactly. <a href={tasksHref({ search: text })}>Search all fields</a> to find
        partial matches, FIFO keys, groups, errors and payloads.
      </p>
      {canBeOutboxUid(text) && (
        <p>
          If this is an outbox uid, <a href={taskHref(text)}>see why it has no task</a>.
        </p>
      )}
    </>
  );
}
