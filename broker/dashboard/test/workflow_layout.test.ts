import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Step } from '../src/gen/api';
import { layOut, type Box } from '../src/workflow/layout';
import { casesOf, dependenciesOf, describeKind, statusOf } from '../src/workflow/steps';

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

test('selects, deferred tasks and retries are described', () => {
  const steps: Step[] = [
    { name: 'pick', kind: 'STEP_KIND_SELECT', state: 'STEP_STATE_COMPLETED', winner: 'late' },
    { name: 'pick/late', kind: 'STEP_KIND_SLEEP', state: 'STEP_STATE_COMPLETED' },
    { name: 'undo', kind: 'STEP_KIND_DEFER', type: 'refund' },
    {
      name: 'pick/up',
      kind: 'STEP_KIND_RUN',
      state: 'STEP_STATE_RUNNING',
      attempts: 2,
      wakeTime: '2030-01-01T00:00:00Z',
    },
  ];
  assert.deepEqual(casesOf(steps[0]!, steps), [steps[1]]);
  assert.deepEqual(
    steps.map((step) => `${statusOf(step)} ${describeKind(step)}`),
    [
      'completed select: late won',
      'completed sleep',
      'pending deferred task: refund',
      'waiting handler code: attempt 3',
    ],
  );
});
