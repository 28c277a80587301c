// Which broker is called next: without a broker, with the time as an argument.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toEndpoints } from '../src/rpc/endpoint';
import { Route } from '../src/rpc/route';

const [a, b, c, other] = ['a:1', 'b:1', 'c:1', 'other:1'] as const;

const routeOf = (...addresses: string[]): Route => new Route(toEndpoints(addresses));

/** The current address fails once for each of the leaders, which it names. Gives the addresses that follow. */
function fail(route: Route, leaders: (string | undefined)[], now = 0): string[] {
  return leaders.map((leader) => {
    route.fail(route.turn, leader, now);
    return route.turn.endpoint.text;
  });
}

test('addresses are parted by commas, semicolons or blanks, and a wrong one is named', () => {
  for (const given of ['a:1,b:1,c:1', ' a:1 ; b:1\tc:1,\r\n', [a, b, c], ['a:1, b:1', c, a]]) {
    assert.deepEqual(
      toEndpoints(given).map(({ text }) => text),
      [a, b, c],
    );
  }
  assert.throws(() => toEndpoints('a:1,b,c:1'), { field: 'endpoint', message: /got 'b'$/ });
  assert.throws(() => toEndpoints(' , '), { message: /got ' , '$/ });
  assert.throws(() => toEndpoints([]), { message: /got an array$/ });
  assert.throws(() => toEndpoints([a, 7 as never]), { message: /got 7$/ });
});

test('the route moves once however many calls fail', () => {
  const route = routeOf(a, b, c);
  const first = route.turn;
  route.fail(first, undefined, 0);
  route.fail(first, undefined, 0);
  assert.deepEqual(fail(route, [undefined, undefined]), [c, a]);
  route.fail(first, undefined, 0);
  assert.equal(route.turn.endpoint.text, a);
});

test('a listed leader is called next, and a dead one hides no other', () => {
  assert.deepEqual(fail(routeOf(a, b, c), [c]), [c]);
  assert.deepEqual(fail(routeOf(a, b, c), [undefined, a, undefined]), [b, a, c]);
});

test('an unlisted leader is a detour after the whole list', () => {
  const route = routeOf(a, b, c);
  assert.deepEqual(fail(route, [other, other, other, undefined, other, undefined]), [b, c, other, a, other, b]);
  assert.deepEqual(fail(route, [other], 3100), [c]);
});

test('one address is a cluster once it names a leader', () => {
  const route = routeOf(a);
  assert.deepEqual(fail(route, [undefined]), [a]);
  assert.equal(route.pause(500, 0), 500);
  assert.deepEqual(fail(route, ['unix:/socket', other, undefined]), [a, other, a]);
  assert.equal(route.pause(5000, 0), 10);
});

test('pauses grow with the streak', () => {
  const route = routeOf(a, b);
  for (let now = 0; now <= 8000; now += 2000) fail(route, [undefined], now);
  assert.deepEqual([route.pause(5000, 8000), route.pause(5000, 100_000), route.pause(200, 8000)], [500, 1000, 200]);
  fail(route, [undefined], 11_100);
  assert.equal(route.pause(5000, 11_100), 10);
});

test('who fails fast tries the whole list and the named leader', () => {
  const route = routeOf(a, b);
  const first = route.turn;
  const told = [other, other, undefined, undefined].map((leader) => {
    fail(route, [leader]);
    return route.triedAll(first);
  });
  assert.deepEqual(told, [false, false, false, true]);
  const later = route.turn;
  fail(route, [undefined]);
  assert.equal(route.triedAll(later), false, 'what failed before a call began does not count for it');
  fail(route, [undefined], 60_000);
  assert.equal(route.triedAll(first), false, 'a wait that has come through one takeover has the whole list again');
});

test('pauses are capped only for a DNS name', () => {
  const pauses = ['broker:1', '10.0.0.1:1', '[::1]:1', 'localhost:1'].map((text) => routeOf(text).pause(5000, 0));
  assert.deepEqual(pauses, [1000, 5000, 5000, 5000]);
});

test('one address keeps forwarding after an unreachable leader', () => {
  const route = routeOf(a);
  assert.deepEqual(fail(route, [other, undefined, other, undefined]), [other, a, a, a]);
  assert.deepEqual(route.turn.forward, { 'penstock-forward': '1' });
  assert.deepEqual(fail(route, [other], 2500), [other]);
});

test('a list forwards only to the leader that was unreachable', () => {
  const route = routeOf(a, b);
  assert.deepEqual(fail(route, [b, undefined]), [b, a]);
  assert.deepEqual(route.turn.forward, { 'penstock-forward': '1', 'penstock-unreachable': b });
});

test('a hint leads only to a listed and reachable leader', () => {
  const route = routeOf(a, b);
  const hint = (leader: string, now: number): string => {
    route.followHint(route.turn, leader, now);
    return route.turn.endpoint.text;
  };
  const addresses = [hint(other, 0), hint(b, 0), ...fail(route, [undefined]), hint(b, 1000), hint(b, 31_000)];
  assert.deepEqual(addresses, [a, b, a, a, b]);
});
