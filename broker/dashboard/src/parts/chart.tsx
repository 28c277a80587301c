import { useState } from 'preact/hooks';
import { seconds } from '../api/values';
import type { StatsPoint } from '../gen/api';
import { scaleFor } from '../rules/scale';
import { ranges, type History } from '../state/history';
import { zone } from '../state/preferences';
import { useStore } from '../state/store';
import { moment } from '../text/format';

export interface Series {
  /** Says what `summary` is, such as "average". */
  name: string;
  color: 'first' | 'second' | 'third';
  /** Undefined leaves a gap. `length` is the number of seconds that the point covers. */
  value: (point: StatsPoint, length: number) => number | undefined;
  /** Shown while the pointer is not on the chart. */
  summary: number | undefined;
}

interface Props {
  title: string;
  series: Series[];
  history: History;
  format: (value: number) => string;
  /** See scaleFor. */
  tops: number[];
}

interface Column {
  point: StatsPoint;
  time: number;
  length: number;
  /** The right edge of its step, from 0 to `width`. */
  x: number;
  followsGap: boolean;
}

const width = 1000;
/** A step that has only just begun would end every rate in a spike or a cliff. */
const shortestSeconds = 5;

function columnsOf({ points = [], range, startTime = '', endTime = '', step }: History): Column[] {
  const [start, end, stepMs] = [Date.parse(startTime), Date.parse(endTime), seconds(step) * 1000];
  const columns = points.map((point, at) => {
    const time = Date.parse(point.time ?? '');
    const until = Math.min(time + stepMs, end);
    return {
      point,
      time,
      length: Math.max(1, (until - Math.max(time, start)) / 1000),
      x: Math.max(0, width * (1 - (end - until) / 1000 / ranges[range].length)),
      followsGap: time - Date.parse(points[at - 1]?.time ?? '') > 1.5 * stepMs,
    };
  });
  return columns.filter(({ length }, at) => at < 2 || length >= shortestSeconds);
}

function Line({ of, columns, height }: { of: Series; columns: Column[]; height: (value: number) => number }) {
  const segments: string[][] = [[]];
  for (const { point, length, x, followsGap } of columns) {
    const value = of.value(point, length);
    if (followsGap || value === undefined) segments.push([]);
    if (value !== undefined) segments.at(-1)?.push(`${x.toFixed(1)} ${(100 - 100 * height(value)).toFixed(1)}`);
  }
  const lines = segments.filter(({ length }) => length > 1);
  const dots = segments.filter(({ length }) => length === 1).flat();
  return (
    <g class={of.color}>
      <path class="area" d={lines.map((line) => `M${line.join('L')}V100H${parseFloat(line[0] ?? '')}Z`).join('')} />
      <path class="line" d={lines.map((line) => `M${line.join('L')}`).join('')} />
      <path class="dots" d={dots.map((dot) => `M${dot}h0`).join('')} />
    </g>
  );
}

export function Chart({ title, series, history, format, tops }: Props) {
  const [pointer, setPointer] = useState<number>();
  const utc = useStore(zone) === 'utc';
  const range = ranges[history.range].length;
  const step = seconds(history.step);
  const columns = columnsOf(history);
  const values = series.flatMap(({ value }) => columns.map(({ point, length }) => value(point, length) ?? 0));
  const { top, logarithmic, height } = scaleFor(values, tops);

  const distance = ({ x }: Column) => Math.abs(x - (pointer ?? Infinity));
  const [pointed] = columns
    .filter((column) => distance(column) <= (width * step) / range)
    .toSorted((a, b) => distance(a) - distance(b));
  const track = ({ clientX, currentTarget }: PointerEvent) => {
    const box = (currentTarget as Element).getBoundingClientRect();
    setPointer((width * (clientX - box.left)) / box.width);
  };
  const reading = ({ value, summary }: Series) => {
    const shown = pointed ? value(pointed.point, pointed.length) : summary;
    return shown === undefined ? '–' : format(shown);
  };
  const tick = (part: number) => {
    const text = moment(Date.parse(history.endTime ?? '') - part * range * 1000, utc);
    return range > 86_400 ? text.slice(5, 10) : text.slice(11, 16);
  };

  return (
    <figure class="chart">
      <figcaption>
        <span class="muted">{title}</span>
        <span class="readings">
          {series.map((one) => (
            <span key={one.name} class={series.length > 1 ? `key ${one.color}` : undefined}>
              <b>{reading(one)}</b> {(series.length > 1 || !pointed) && one.name}
            </span>
          ))}
        </span>
      </figcaption>
      <span class="scale">
        {format(top)}
        {logarithmic && ' (log scale)'}
      </span>
      <svg
        viewBox={`0 0 ${width} 100`}
        preserveAspectRatio="none"
        role="img"
        aria-label={`${title}: peak of ${format(Math.max(0, ...values))} in the last ${history.range}`}
        onPointerDown={track}
        onPointerMove={track}
        onPointerLeave={() => setPointer(undefined)}
      >
        <path class="grid" d={`M0 0H${width}M0 50H${width}M0 100H${width}`} />
        {series.toReversed().map((one) => (
          <Line key={one.name} of={one} {...{ columns, height }} />
        ))}
        {pointed && <path class="cursor" d={`M${pointed.x} 0V100`} />}
      </svg>
      <span class="scale ends">
        {pointed
          ? moment(pointed.time, utc).slice(0, step < 60 ? 19 : 16)
          : [1, 0.5, 0].map((part) => <span key={part}>{tick(part)}</span>)}
      </span>
    </figure>
  );
}
