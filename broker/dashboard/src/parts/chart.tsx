import { useState } from 'preact/hooks';
import { num } from '../api/values';
import type { QueuePoint } from '../gen/api';
import { pointSeconds } from '../state/history';
import { zone } from '../state/preferences';
import { useStore } from '../state/store';
import { moment } from '../text/format';

export interface Series {
  name: string;
  field: 'available' | 'oldestSeconds' | 'enqueueRate' | 'finishRate' | 'failRate';
  colour: 'first' | 'second' | 'third';
  /** What it is now, if that is known more exactly than from the last point. */
  now?: number;
}

interface Props {
  title: string;
  series: Series[];
  points: QueuePoint[];
  /** How many seconds the chart is wide. */
  range: number;
  write: (value: number) => string;
  /** Round numbers for the top of the scale, ascending. Beyond them it goes by 1, 2 and 5. */
  tops?: number[];
}

function topFor(largest: number, tops: number[]): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(largest, 1)));
  return [...tops, power, 2 * power, 5 * power].find((top) => top >= largest) ?? 10 * power;
}

/** Stretches without a gap. A gap is a time in which the broker was away. */
function stretchesOf(points: QueuePoint[]): QueuePoint[][] {
  const stretches: QueuePoint[][] = [];
  points.forEach((point, at) => {
    if (at === 0 || num(point.number) - num(points[at - 1]?.number) > 2) stretches.push([]);
    stretches.at(-1)?.push(point);
  });
  return stretches;
}

export function Chart({ title, series, points: all, range, write, tops = [] }: Props) {
  const [pointer, setPointer] = useState<number>();
  const utc = useStore(zone) === 'utc';
  const last = all.at(-1);
  const width = range / pointSeconds;
  const x = (point: QueuePoint) => width - (num(last?.number) - num(point.number));
  const points = all.filter((point) => x(point) >= 0);
  const largest = Math.max(0, ...series.flatMap(({ field }) => points.map((point) => point[field] ?? 0)));
  const top = topFor(largest, tops);
  const pointed = pointer === undefined ? undefined : points.find((point) => x(point) >= pointer * width - 0.5);
  const clock = (milliseconds: number, end = 16) => moment(milliseconds, utc).slice(11, end);
  const end = Date.parse(last?.time ?? '');

  const paths = ({ field }: Series) => {
    let [line, area] = ['', ''];
    for (const stretch of stretchesOf(points)) {
      const steps = stretch.map((point) => `${x(point)} ${(100 - (100 * (point[field] ?? 0)) / top).toFixed(1)}`);
      line += `M${steps.join('L')}h0`;
      area += `M${steps.join('L')}V100H${x(stretch[0] ?? {})}Z`;
    }
    return (
      <>
        {series.length === 1 && <path class="area" d={area} />}
        <path class="line" d={line} />
      </>
    );
  };

  return (
    <figure class="chart">
      <figcaption>
        <span class="muted">
          {title}
          {pointed && ` at ${clock(Date.parse(pointed.time ?? ''), 19)}`}
        </span>
        <span class="readings">
          {series.map(({ name, field, colour, now }) => (
            <span key={name} class={series.length > 1 ? `key ${colour}` : undefined}>
              <b>{write((pointed ? pointed[field] : (now ?? last?.[field])) ?? 0)}</b> {series.length > 1 && name}
            </span>
          ))}
        </span>
      </figcaption>
      <span class="scale">{write(top)}</span>
      <svg
        viewBox={`0 0 ${width} 100`}
        preserveAspectRatio="none"
        role="img"
        aria-label={`${title}: at most ${write(largest)} in ${points.length} points`}
        onPointerMove={({ clientX, currentTarget }) => {
          const box = currentTarget.getBoundingClientRect();
          setPointer((clientX - box.left) / box.width);
        }}
        onPointerLeave={() => setPointer(undefined)}
      >
        <path class="grid" d={`M0 0H${width}M0 50H${width}M0 100H${width}`} />
        {series.toReversed().map((one) => (
          <g key={one.name} class={one.colour}>
            {paths(one)}
          </g>
        ))}
        {pointed && <path class="cursor" d={`M${x(pointed)} 0V100`} />}
      </svg>
      <span class="scale ends">
        {last ? [1, 0.5, 0].map((part) => <span key={part}>{clock(end - part * range * 1000)}</span>) : 'No points yet'}
      </span>
    </figure>
  );
}
