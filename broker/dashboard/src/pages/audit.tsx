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
import { href, queueHref, route, type Params } from '../state/route';
import { ifGiven, parseTime } from '../text/parse';

async function readEntries(params: Params, from: string | undefined, signal: AbortSignal) {
  const { who, queue, text, since, until } = params;
  const timeOf = (text: string) => parseTime(text, brokerNow());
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

const columns = (write: (milliseconds: number) => string): Column<AuditEntry>[] => [
  {
    title: 'What',
    kind: 'text',
    cell: ({ method, queues = [], request }) => (
      <>
        <span class="tagged">
          <b>{method}</b>
          {queues.map((queue) => (
            <a key={queue} href={queueHref(queue)}>
              {queue}
            </a>
          ))}
        </span>
        <small class="request">{request}</small>
      </>
    ),
  },
  {
    title: 'Who',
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
    title: 'When',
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
  const field = (name: string, label: string, hint: string) => ({ name, label, hint, initial: params[name] });
  return (
    <>
      <Heading title="Audit" />
      <FilterForm>
        <div class="fields">
          <Input field={field('who', 'Who', 'anybody')} />
          <Input field={field('queue', 'Queue', 'mail-*')} />
          <Input field={field('text', 'Text', 'purge')} />
          <Input field={field('since', 'Since', '2h')} />
          <Input field={field('until', 'Until', '1h')} />
          <div class="buttons">
            <button class="main">Find</button>
          </div>
        </div>
      </FilterForm>
      <Card title="Changes" tools={<Refresh of={list} />}>
        <Loading of={list}>
          {({ items }) =>
            items.length > 0 ? (
              <Table
                key={address}
                label="Audit"
                columns={columns(write)}
                rows={items}
                id={({ position }) => position}
                more={list.more}
                busy={list.busy}
              />
            ) : (
              <Empty title="No entries">Who changed or destroyed what, and who was refused to, is listed here.</Empty>
            )
          }
        </Loading>
      </Card>
    </>
  );
}
