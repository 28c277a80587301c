import { useNow } from '../state/clock';
import { zone } from '../state/preferences';
import { useStore } from '../state/store';
import { moment, relative, zoneOf } from '../text/format';

/** Writes a time in the zone that the reader chose. */
export function useMoment(): (milliseconds: number) => string {
  const utc = useStore(zone) === 'utc';
  return (milliseconds) => `${moment(milliseconds, utc)} ${zoneOf(milliseconds, utc)}`;
}

/** How long ago a time was, or in how long it comes. */
export function Ago({ time }: { time: string | number | undefined }) {
  const now = useNow();
  const write = useMoment();
  if (time === undefined) return null;
  const date = new Date(time);
  return (
    <time dateTime={date.toISOString()} title={write(date.getTime())}>
      {relative(date.getTime(), now)}
    </time>
  );
}

/** A time in full, and how far away it is. */
export function When({ time }: { time: string }) {
  const write = useMoment();
  return (
    <>
      <span class="whole">{write(Date.parse(time))}</span>{' '}
      <span class="muted">
        <Ago time={time} />
      </span>
    </>
  );
}
