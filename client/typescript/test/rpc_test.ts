// How calls wait, and how they end early.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PenstockError } from '../src/errors';
import { Gate } from '../src/rpc/gate';
import { backoff, RetryBudget } from '../src/rpc/pause';
import { Stops } from '../src/rpc/stops';

test('a gate lets calls in by their turn', () => {
  const gate = new Gate(2);
  const entered: string[] = [];
  assert.deepEqual([gate.tryEnter(), gate.tryEnter(), gate.tryEnter()], [true, true, false]);
  const forget = gate.wait(() => entered.push('a'));
  gate.wait(() => entered.push('b'));
  gate.wait(() => entered.push('c'));
  forget();
  gate.leave();
  assert.deepEqual(entered, ['b']);
  assert.equal(gate.tryEnter(), false);
  gate.leave();
  gate.leave();
  assert.deepEqual(entered, ['b', 'c']);
  assert.equal(gate.tryEnter(), true);
});

test('a promise that is stopped says why, and ends its work once', async () => {
  const stops = new Stops();
  const stop = new AbortController();
  let ended = 0;
  const begin = (_: unknown, reject: (error: Error) => void) => (): void => {
    ended++;
    reject(new Error('ended'));
  };
  const aborted = stops.run(stop.signal, begin);
  const closed = stops.run(undefined, begin);
  stop.abort(new Error('enough'));
  stops.close(new PenstockError('CANCELLED', 'closed'));
  await assert.rejects(aborted, { message: 'enough' });
  await assert.rejects(closed, { message: 'closed' });
  await assert.rejects(stops.sleep(0, undefined), { message: 'closed' });
  assert.equal(ended, 2);
});

test('pauses grow to their bound, and are drawn', () => {
  const bounds = { min: 50, max: 5000 };
  assert.deepEqual(
    [1, 2, 8, 1000].map((failures) => backoff(bounds, failures, 1)),
    [50, 100, 5000, 5000],
  );
  assert.equal(backoff(bounds, 8, 0.5), 2500);
});

test('a budget of repetitions grows with calls and with time', () => {
  const budget = new RetryBudget();
  const take = (now: number): number => {
    let count = 0;
    while (budget.take(now)) count++;
    return count;
  };
  assert.equal(take(0), 10);
  assert.equal(budget.untilNext(), 1000);
  assert.equal(take(2000), 2);
  for (let i = 0; i < 30; i++) budget.onCall();
  assert.ok(take(2000) >= 2);
});
