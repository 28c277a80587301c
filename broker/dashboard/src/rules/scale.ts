// The vertical axis of a chart.

export interface Scale {
  top: number;
  logarithmic: boolean;
  /** From 0 at the bottom to 1 at the top. */
  height: (value: number) => number;
}

/** On a linear axis, a peak of this many times the median would flatten the other values. */
const burstFactor = 30;

/** `tops` are round values in ascending order. Beyond them, the top is 1, 2 or 5 times a power of ten. */
export function scaleFor(values: number[], tops: number[]): Scale {
  const positive = values.filter((value) => value > 0).toSorted((a, b) => a - b);
  const largest = positive.at(-1) ?? 0;
  const median = positive[(positive.length - 1) >> 1] ?? 0;
  const power = 10 ** Math.floor(Math.log10(Math.max(largest, 1)));
  const top = [...tops, power, 2 * power, 5 * power].find((top) => top >= largest) ?? 10 * power;
  const logarithmic = largest > burstFactor * median;
  const stretch = (value: number) => (logarithmic ? Math.log1p((10 * value) / median) : value);
  return { top, logarithmic, height: (value) => stretch(value) / stretch(top) };
}
