import assert from 'node:assert/strict';
import { test } from 'node:test';
import { layOut, type Box } from '../src/workflow/layout';
import { dependenciesOf } from '../src/workflow/steps';

const range = (length: number) => [...Array(length).keys()];
const shapeOf = (dependencies: number[][]) =>
  layOut(dependencies, 300).boxes.map(({ kind, steps, sources }) => [kind, steps.length, sources.length]);

test('wide layers and long chains collapse, and implied edges are omitted', () => {
  const middle = range(998).map((step) => step + 1);
  assert.deepEqual(shapeOf([[], ...middle.map(() => [0]), [0, ...middle]]), [
    ['step', 1, 0],
    ['parallel', 998, 1],
    ['step', 1, 1],
  ]);
  assert.deepEqual(shapeOf(range(1000).map((step) => (step < 999 ? [step + 1] : []))), [['sequence', 1000, 0]]);
  assert.deepEqual(shapeOf(range(200).map(range)), [['sequence', 200, 0]]);
});

test('random graphs keep every dependency, and nothing overlaps a box', () => {
  let seed = 1;
  const random = (limit: number) => (seed = (seed * 48_271) % 2_147_483_647) % limit;
  for (const size of range(50)) {
    const dependencies = range(size + 1).map((step) => range(step && random(4)).map(() => random(step)));
    const { boxes } = layOut(dependencies, 600);
    assert.deepEqual(boxes.flatMap(({ steps }) => steps).sort(), range(size + 1).sort());
    const follows = (box: Box, step: number): boolean =>
      box.steps.includes(step) || box.sources.some((source) => follows(source, step));
    for (const box of boxes) {
      for (const step of box.steps.flatMap((member) => dependencies[member]!)) assert.ok(follows(box, step));
      for (const other of boxes.filter((candidate) => candidate !== box)) {
        if (other.top === box.top) assert.ok(Math.abs(other.x - box.x) > (other.width + box.width) / 2);
        for (const source of box.sources) {
          if (source.top < other.top && other.top < box.top) assert.ok(Math.abs(other.x - source.x) > other.width / 2);
        }
      }
    }
  }
});

test("a handler's steps are connected by their times", () => {
  const times = [
    [0, 1],
    [1, 5],
    [2, 3],
    [3, 4],
    [5, 6],
  ];
  const steps = times
    .map((pair) => pair.map((time) => new Date(time).toISOString()))
    .map(([startTime, endTime]) => ({ startTime, endTime }));
  assert.deepEqual(dependenciesOf({ steps: [...steps, {}, {}] }), [[], [0], [0], [2], [1, 3], [4], [5]]);
});
