import { call } from '../api/connect';
import type { Part } from '../api/lists';
import type { AuditEntry } from '../gen/api';
import { Badge, Card, Empty, Heading } from '../parts/bits';
import { Input } from '../parts/field';
import { FilterForm } from '../parts/filter_form';
import { Loading, Refresh } from '../parts/loading';
import { rowsAtOnce, Table, type Column } from '../parts/table';
import { Ago, useMoment } from '../parts/time';
import { brokerNow } from '../state/clock';
import { useLongList } from '../state/long_list';
import { usesUtc } from '../state/preferences';
import { href, queueHref, route, type Params } from '../state/route';
import { ifGiven, parseTime } from '../text/parse';

async function readEntries(params: Params, from: string | undefined, signal: AbortSignal) {
  const { who, queue, text, since, until } = params;
  const timeOf = (text: string) => parseTime(text, brokerNow(), usesUtc());
  const filter = { who, queue, text, startTime: ifGiven(since, timeOf), endTime: ifGiven(until, timeOf) };
  const part: Part<AuditEntry, string> = { items: [], next: from };
  do {
    const request = { filter, pageSize: rowsAtOnce - part.items.length, pageToken: part.next };
    const page = await call('AccessService/ListAuditEntries', request, signal);
    part.items.push(...(page.entries ?? []));
    part.next = page.nextPageToken;
  } while (part.next && part.items.length < rowsAtOnce);
  return part;
}

const maxInlineRequest = 400;

const columns = (write: (milliseconds: number) => string): Column<AuditEntry>[] => [
  {
    title: 'Event',
    kind: 'text',
    cell: ({ method, queues = [], request = '' }) => (
      <>
        <span class="tagged">
          <b>{method}</b>
          {queues.map((queue) =>
            queue.includes('*') ? (
              <code key={queue}>{queue}</code>
            ) : (
              <a key={queue} href={queueHref(queue)}>
                {queue}
              </a>
            ),
          )}
        </span>
        {request.length > maxInlineRequest ? (
          <details>
            <summary>Request</summary>
            <small class="request">{request}</small>
          </details>
        ) : (
          <small class="request">{request}</small>
        )}
      </>
    ),
  },
  {
    title: 'Principal',
    cell: ({ who, via, address }) => (
      <>
        {who}
        <small class="whole">
          {via} {address}
        </small>
      </>
    ),
  },
  {
    title: 'Outcome',
    cell: ({ outcome = '', result }) => (
      <>
        <Badge tone={outcome === 'ok' ? 'good' : outcome === 'started' ? 'plain' : 'bad'}>
          {outcome.replaceAll('_', ' ')}
        </Badge>
        {result && <small>{result}</small>}
      </>
    ),
  },
  {
    title: 'Time',
    cell: ({ time }) =>
      time && (
        <>
          <Ago time={time} />
          <small class="whole">{write(Date.parse(time))}</small>
        </>
      ),
  },
];

export function Audit() {
  const { params } = route.value;
  const address = href('audit', '', params);
  const list = useLongList<AuditEntry, string>((from, signal) => readEntries(params, from, signal), [address]);
  const write = useMoment();
  const dates = ['since', 'until'];
  const field = (name: string, label: string, hint: string) => ({
    name,
    label,
    hint,
    initial: params[name],
    date: dates.includes(name),
  });
  return (
    <>
      <Heading title="Audit log" />
      <FilterForm dates={dates}>
        <div class="fields">
          <Input field={field('who', 'Principal', 'Anyone')} />
          <Input field={field('queue', 'Queue', 'e.g. mail-*')} />
          <Input field={field('text', 'Contains', 'e.g. delete')} />
          <Input field={field('since', 'Since', 'e.g. 2 hours')} />
          <Input field={field('until', 'Until', 'Now')} />
          <div class="buttons">
            <button class="main">Search</button>
          </div>
        </div>
      </FilterForm>
      <Card title="Events" tools={<Refresh of={list} />}>
        <Loading of={list}>
          {({ items }) =>
            items.length > 0 ? (
              <Table
                key={address}
                label="Audit log"
                columns={columns(write)}
                rows={items}
                id={({ position }) => position}
                more={list.more}
                busy={list.busy}
              />
            ) : (
              <Empty title="No entries">
                The audit log records changes, denied requests, sign-ins, and new tokens and permissions.
              </Empty>
            )
          }
        </Loading>
      </Card>
    </>
  );
}
