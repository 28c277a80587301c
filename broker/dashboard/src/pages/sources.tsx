import { acknowledgeGaps, deleteCursor, deleteSource, resetCursor } from '../actions/source';
import { call } from '../api/connect';
import { allPages } from '../api/lists';
import type { Source, SourceCursor } from '../gen/api';
import { Actions, Badge, Card, Empty, Heading, type Tone } from '../parts/bits';
import { Loading } from '../parts/loading';
import { found, Search } from '../parts/search';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { useLoad } from '../state/load';
import { queueHref } from '../state/route';
import { count } from '../text/format';

const pollMs = 5000;

const idOf = ({ name, queue }: Source | SourceCursor): string => [name, queue].join();

function SourceBadge({ source }: { source: Source }) {
  const state = (source.state ?? '').replace('SOURCE_STATE_', '').toLowerCase();
  const tones: Partial<Record<string, Tone>> = { starting: 'busy', up: source.message ? 'warn' : 'good' };
  return <Badge tone={tones[state] ?? 'bad'}>{state}</Badge>;
}

const Details = ({ source: { message, gaps = [] } }: { source: Source }) => (
  <>
    {message}
    {gaps.map((gap) => (
      <div key={gap.number}>
        <Badge tone="bad">gap</Badge> {gap.time && <Ago time={gap.time} />}: {gap.message}
      </div>
    ))}
  </>
);

const healthColumns = (cursorIds: Set<string>): Column<Source>[] => [
  { title: 'Source', kind: 'text', cell: ({ name }) => name },
  { title: 'Queue', kind: 'text', cell: ({ queue }) => queue },
  { title: 'Kind', cell: ({ kind }) => kind },
  { title: 'State', cell: (source) => <SourceBadge source={source} /> },
  { title: 'Relays', kind: 'number', cell: ({ relays = [] }) => count(relays.length) },
  { title: 'Details', kind: 'text', cell: (source) => <Details source={source} /> },
  {
    title: 'Actions',
    kind: 'buttons',
    cell: (source) => <Actions of={[acknowledgeGaps(source), deleteSource(source, cursorIds.has(idOf(source)))]} />,
  },
];

const cursorColumns = (sourceIds: Set<string>): Column<SourceCursor>[] => [
  { title: 'Cursor', kind: 'text', cell: ({ name }) => name },
  { title: 'Queue', kind: 'text', cell: ({ queue = '' }) => <a href={queueHref(queue)}>{queue}</a> },
  {
    title: 'Position',
    kind: 'text',
    cell: ({ description, seek }) => (
      <>
        {description} {seek?.pending && <Badge tone="warn">seek pending</Badge>}
      </>
    ),
  },
  { title: 'Tasks', kind: 'number', cell: ({ taskCount }) => count(taskCount) },
  { title: 'Updated', cell: ({ updateTime }) => updateTime && <Ago time={updateTime} /> },
  {
    title: 'Actions',
    kind: 'buttons',
    cell: (cursor) => <Actions of={[resetCursor(cursor), deleteCursor(cursor, sourceIds.has(idOf(cursor)))]} />,
  },
];

const readCursors = (signal: AbortSignal): Promise<SourceCursor[]> =>
  allPages(async (pageToken) => {
    const page = await call('SourceService/ListCursors', { pageSize: 1000, pageToken }, signal);
    return [page.cursors, page.nextPageToken];
  });

const readSources = (signal: AbortSignal): Promise<Source[]> =>
  allPages(async (pageToken) => {
    const page = await call('SourceService/ListSources', { pageSize: 1000, pageToken }, signal);
    return [page.sources, page.nextPageToken];
  });

export function Sources() {
  const sources = useLoad<Source[]>({ load: ({ signal }) => readSources(signal), every: pollMs }, []);
  const shownSources = found(sources.data ?? [], ({ name, queue }) => [name, queue]);
  const cursors = useLoad<SourceCursor[]>({ load: ({ signal }) => readCursors(signal), every: pollMs }, []);
  const shown = found(cursors.data ?? [], ({ name, queue }) => [name, queue]);
  return (
    <>
      <Heading title="Sources">
        <Search label="Search sources" />
      </Heading>
      <Card title="Health">
        <Loading of={sources}>
          {(all) =>
            shownSources.length > 0 ? (
              <Table
                label="Source health"
                columns={healthColumns(new Set(cursors.data?.map(idOf)))}
                rows={shownSources}
                id={idOf}
              />
            ) : (
              <Empty title={all.length === 0 ? 'No relay has reported a source' : 'No matching sources'} />
            )
          }
        </Loading>
      </Card>
      <Card title="Cursors">
        <Loading of={cursors}>
          {(all) =>
            all.length === 0 ? (
              <Empty title="No source cursors">A cursor shows how far a relay has read an outbox or a stream.</Empty>
            ) : shown.length > 0 ? (
              <Table
                label="Source cursors"
                columns={cursorColumns(new Set(sources.data?.map(idOf)))}
                rows={shown}
                id={idOf}
              />
            ) : (
              <Empty title="No matching cursors" />
            )
          }
        </Loading>
      </Card>
    </>
  );
}
