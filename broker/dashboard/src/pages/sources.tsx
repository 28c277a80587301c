import { deleteCursor, resetCursor } from '../actions/source';
import { call } from '../api/connect';
import { allPages } from '../api/lists';
import type { SourceCursor } from '../gen/api';
import { Actions, Empty, Heading } from '../parts/bits';
import { Loading } from '../parts/loading';
import { found, Search } from '../parts/search';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { useLoad } from '../state/load';
import { queueHref } from '../state/route';
import { count } from '../text/format';

const pollMs = 5000;

const columns: Column<SourceCursor>[] = [
  { title: 'Cursor', kind: 'text', cell: ({ name }) => name },
  { title: 'Queue', kind: 'text', cell: ({ queue = '' }) => <a href={queueHref(queue)}>{queue}</a> },
  { title: 'Position', kind: 'text', cell: ({ description }) => description },
  { title: 'Tasks', kind: 'number', cell: ({ taskCount }) => count(taskCount) },
  { title: 'Updated', cell: ({ updateTime }) => updateTime && <Ago time={updateTime} /> },
  { title: 'Actions', kind: 'buttons', cell: (cursor) => <Actions of={[resetCursor(cursor), deleteCursor(cursor)]} /> },
];

const readCursors = (signal: AbortSignal): Promise<SourceCursor[]> =>
  allPages(async (pageToken) => {
    const page = await call('SourceService/ListCursors', { pageSize: 1000, pageToken }, signal);
    return [page.cursors, page.nextPageToken];
  });

export function Sources() {
  const cursors = useLoad<SourceCursor[]>({ load: ({ signal }) => readCursors(signal), every: pollMs }, []);
  const shown = found(cursors.data ?? [], ({ name, queue }) => [name, queue]);
  return (
    <>
      <Heading title="Sources">
        <Search label="Search sources" />
      </Heading>
      <div class="card">
        <Loading of={cursors}>
          {(all) =>
            all.length === 0 ? (
              <Empty title="No source cursors">A cursor shows how far a relay has read an outbox or a stream.</Empty>
            ) : shown.length > 0 ? (
              <Table label="Sources" columns={columns} rows={shown} id={({ name, queue }) => [name, queue].join()} />
            ) : (
              <Empty title="No matching cursors" />
            )
          }
        </Loading>
      </div>
    </>
  );
}
