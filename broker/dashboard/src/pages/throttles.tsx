import { changeThrottle, createThrottle, deleteThrottle } from '../actions/throttle';
import { call } from '../api/connect';
import { allPages } from '../api/lists';
import { enumWords, num } from '../api/values';
import type { Throttle, ThrottleMeter } from '../gen/api';
import { Actions, Badge, Card, Empty, Facts, Heading } from '../parts/bits';
import { BreakerCard, CircuitBadge, circuitColumns, isTripped } from '../parts/circuit_breaker';
import { Loading } from '../parts/loading';
import { found, Search } from '../parts/search';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { useNow } from '../state/clock';
import { useLoad } from '../state/load';
import { href, tasksHref, type Params } from '../state/route';
import { count, some, throttleRate } from '../text/format';

const pollMs = 5000;
// Lists have no meters, so these are asked for one by one, of so many throttles that hold something back.
const metersAsked = 10;
const scopesShown = 3;

const perOf = ({ per }: Throttle) => enumWords(per, 'THROTTLE_PER') || 'all';

function countsOf({ queues, types, groups, keys }: Throttle): string {
  const parts = Object.entries({ queue: queues, type: types, group: groups, key: keys }).flatMap(([kind, names]) =>
    names ? [`${kind}${names.length > 1 ? 's' : ''} ${names.join(', ')}`] : [],
  );
  return parts.join('; ') || 'all tasks';
}

function limitOf(throttle: Throttle): string {
  const { maxRunning, rate, unit } = throttle;
  const limits = [
    maxRunning && `${count(maxRunning)} concurrent${unit ? ` ${unit}` : ''}`,
    rate && throttleRate(rate, unit),
  ].filter(Boolean);
  if (throttle.circuitBreaker) limits.push('circuit breaker');
  return limits.join(', ') + (perOf(throttle) === 'all' ? '' : ` per ${perOf(throttle)}`);
}

/** The available tasks that a meter counts, as far as a filter can name them. */
function Waiters({ throttle, meter: { scope } }: { throttle: Throttle; meter: ThrottleMeter }) {
  // The broker forgets the name of a group or key with its last task.
  if (!scope && perOf(throttle) !== 'all') return <span class="muted">unknown {perOf(throttle)}</span>;
  const only = (names: string[] | undefined) => (names?.length === 1 ? names[0] : undefined);
  const { queues, types, groups, keys } = throttle;
  const filter: Params = { queue: only(queues), type: only(types), group: only(groups), key: only(keys) };
  if (scope) filter[perOf(throttle)] = scope;
  const text = scope ? `${perOf(throttle)} ${scope}` : countsOf(throttle);
  return <a href={tasksHref({ ...filter, state: 'available' })}>{text}</a>;
}

function ThrottleBadge({ throttle }: { throttle: Throttle }) {
  if (throttle.openCircuits) return <Badge tone="bad">{some(num(throttle.openCircuits), 'open circuit')}</Badge>;
  return throttle.waitingMeters ? <Badge tone="warn">throttling</Badge> : null;
}

const throttledTasks = (throttle: Throttle) =>
  (throttle.moreThrottledTasks ? 'at least ' : '') + some(num(throttle.throttledTasks), 'task');

/** The time comes from the last poll, so it may have passed. */
function NextStart({ time }: { time: string }) {
  return Date.parse(time) > useNow() ? <Ago time={time} /> : <>now</>;
}

const waitingMeters = ({ meters = [] }: Throttle) => meters.filter((meter) => meter.waiting);

const columns: Column<Throttle>[] = [
  {
    title: 'Throttle',
    kind: 'text',
    cell: (throttle) => (
      <>
        <span class="tagged">
          <a href={href('throttles', throttle.name)}>{throttle.name}</a>
          <ThrottleBadge throttle={throttle} />
        </span>
        <small class="clipped">{countsOf(throttle)}</small>
      </>
    ),
  },
  { title: 'Limit', cell: limitOf },
  { title: 'Running', kind: 'number', cell: ({ running, maxRunning }) => maxRunning && count(running) },
  {
    title: 'Throttled tasks',
    kind: 'text',
    cell(throttle) {
      const shown = waitingMeters(throttle).slice(0, scopesShown);
      const others = num(throttle.waitingMeters) - shown.length;
      if (!throttle.waitingMeters) return <span class="muted">none</span>;
      return (
        <span class="tagged">
          {shown.map((meter, at) => (
            <Waiters key={at} throttle={throttle} meter={meter} />
          ))}
          {others > 0 && (shown.length > 0 ? `and ${count(others)} more` : some(others, 'scope'))}
        </span>
      );
    },
  },
  { title: 'Actions', kind: 'buttons', cell: (throttle) => <Actions of={[changeThrottle(throttle)]} /> },
];

async function readThrottles(signal: AbortSignal): Promise<Throttle[]> {
  const throttles = await allPages(async (pageToken) => {
    const page = await call('ThrottleService/ListThrottles', { pageSize: 1000, pageToken }, signal);
    return [page.throttles, page.nextPageToken];
  });
  for (const listed of throttles.filter((throttle) => throttle.waitingMeters).slice(0, metersAsked)) {
    listed.meters = (await call('ThrottleService/GetThrottle', { name: listed.name }, signal)).throttle?.meters;
  }
  return throttles;
}

export function Throttles() {
  const throttles = useLoad<Throttle[]>({ load: ({ signal }) => readThrottles(signal), every: pollMs }, []);
  const shown = found(throttles.data ?? [], (throttle) => [throttle.name, countsOf(throttle)]);
  return (
    <>
      <Heading title="Throttles">
        <Search label="Search throttles" />
        <Actions main of={[createThrottle()]} />
      </Heading>
      <div class="card">
        <Loading of={throttles}>
          {(all) =>
            all.length === 0 ? (
              <Empty title="No throttles" line="penstock throttle create mail-api --queue mail --rate 100/s">
                A throttle sets a rate limit, a concurrency limit or a circuit breaker for tasks.
              </Empty>
            ) : shown.length > 0 ? (
              <Table label="Throttles" columns={columns} rows={shown} id={({ name }) => name} />
            ) : (
              <Empty title="No matching throttles" />
            )
          }
        </Loading>
      </div>
    </>
  );
}

const meterWords: Record<string, string> = { full: 'full', rate: 'rate limited', cooled: 'cooldown' };

const meterColumns = (throttle: Throttle): Column<ThrottleMeter>[] => [
  { title: 'Scope', kind: 'text', cell: (meter) => <Waiters throttle={throttle} meter={meter} /> },
  {
    title: 'State',
    cell(meter) {
      const limited = meterWords[enumWords(meter.state, 'METER_STATE')];
      if (isTripped(meter) || (meter.circuit && !limited)) return <CircuitBadge meter={meter} />;
      return <Badge tone={limited ? 'warn' : 'good'}>{limited ?? 'ready'}</Badge>;
    },
  },
  { title: 'Next start', cell: ({ openTime }) => openTime && <NextStart time={openTime} /> },
  { title: 'Running', kind: 'number', cell: ({ running }) => throttle.maxRunning && count(running) },
  {
    title: throttle.unit ? `Available (${throttle.unit})` : 'Tokens left',
    kind: 'number',
    cell: ({ available }) => throttle.rate && count(available),
  },
  { title: 'Throttled tasks', kind: 'number', cell: (meter) => count(meter.throttledTasks) },
  ...(throttle.circuitBreaker ? circuitColumns(throttle) : []),
];

const byUrgency = (a: ThrottleMeter, b: ThrottleMeter) =>
  Number(isTripped(b)) - Number(isTripped(a)) || num(b.throttledTasks) - num(a.throttledTasks);

export function OneThrottle({ name }: { name: string }) {
  const loaded = useLoad<Throttle>(
    {
      load: async ({ signal }) => (await call('ThrottleService/GetThrottle', { name }, signal)).throttle ?? {},
      every: pollMs,
    },
    [name],
  );
  const { data } = loaded;
  const meters = data?.meters?.toSorted(byUrgency) ?? [];
  const badge = data && <ThrottleBadge throttle={data} />;
  return (
    <>
      <Heading title={name} above={{ href: href('throttles'), text: 'Throttles' }} badges={badge}>
        {data && <Actions of={[changeThrottle(data), deleteThrottle(data)]} />}
      </Heading>
      <Loading of={loaded}>
        {(throttle) => (
          <>
            <Card title="Details">
              <Facts
                rows={[
                  ['Applies to', countsOf(throttle)],
                  ['Limit', limitOf(throttle)],
                  ['Burst', throttle.rate?.burst && count(throttle.rate.burst)],
                  ['Throttled', throttledTasks(throttle)],
                  ['Note', throttle.note],
                  ['Updated', throttle.updateTime && <Ago time={throttle.updateTime} />],
                ]}
              />
            </Card>
            <BreakerCard throttle={throttle} />
            <Card title="Current usage">
              {meters.length > 0 ? (
                <Table
                  label="Current usage"
                  columns={meterColumns(throttle)}
                  rows={meters}
                  id={(meter) => meters.indexOf(meter)}
                />
              ) : (
                <p class="muted">No tasks currently count toward this throttle.</p>
              )}
              {throttle.moreMeters && <small>Only the first {meters.length} scopes are shown.</small>}
            </Card>
          </>
        )}
      </Loading>
    </>
  );
}
