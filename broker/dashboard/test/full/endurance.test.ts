// Memory use of the page and the broker over a simulated week.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request, type IncomingMessage } from 'node:http';
import { test } from 'node:test';
import { openTab, startBroker } from '../support/browser';

// An open page asks for the status every 2 s, and the history has a point every 10 s.
const weekOfPolls = 302_400;
const weekOfPoints = 60_480;
// The page moves through a week in fewer polls than it would: drawing each would take an hour.
const polls = process.env.PENSTOCK_LONG ? 10_080 : 504;

test("a week's updates leave the page as large as it was", async (t) => {
  const broker = await startBroker(t);
  await broker.enqueueMany(5, (at) => ({ queue: `q${at}`, type: 't' }));
  const status = await broker.call('AdminService/GetStatus', {});
  const tab = await openTab(t, broker.url);
  await tab.open('');

  // No broker makes a week's points in minutes, so its answers are made in the page, from a real one. Queues come and go.
  const play = await tab.page.evaluateHandle(
    ({ status, pointsEach }) => {
      let poll = 0;
      const real = fetch;
      const answer = (body: unknown) =>
        Promise.resolve({ ok: true, headers: new Headers(), json: () => Promise.resolve(body) } as Response);
      window.fetch = (url, init) => {
        if (String(url).endsWith('GetStatus')) {
          const queues = status.queues!.map((queue, at) => ({ ...queue, name: `q${Math.floor(poll / 4) + at}` }));
          return answer({ ...status, queues, totals: { available: String(poll) } });
        }
        if (String(url).endsWith('GetCaller')) return answer({ rules: [{ queues: ['*'], rights: ['read'] }] });
        if (!String(url).endsWith('GetStats')) return real(url, init);
        const time = (at: number) => new Date((poll * pointsEach + at) * 10_000).toISOString();
        const points = Array.from({ length: 90 }, (_, at) => ({ time: time(at), available: at, enqueued: at % 7 }));
        return answer({ startTime: time(0), endTime: time(90), step: '10s', points });
      };
      const figure = document.querySelector('.counts b')!;
      const { port1, port2 } = new MessageChannel();
      return async (last: number) => {
        while (poll < last) {
          poll++;
          // A page polls at once when its tab is shown.
          do {
            document.dispatchEvent(new Event('visibilitychange'));
            await new Promise((resolve) => ((port1.onmessage = resolve), port2.postMessage(0)));
          } while (figure.textContent!.replaceAll(',', '') !== String(poll));
        }
      };
    },
    { status, pointsEach: weekOfPoints / polls },
  );
  const session = await tab.page.context().newCDPSession(tab.page);
  const sizeAfter = async (poll: number) => {
    await play.evaluate((play, last) => play(last), poll);
    await session.send('HeapProfiler.collectGarbage');
    const { nodes, jsEventListeners } = await session.send('Memory.getDOMCounters');
    return { nodes, jsEventListeners, bytes: (await session.send('Runtime.getHeapUsage')).usedSize };
  };
  const [day, week] = [await sizeAfter(polls / 7), await sizeAfter(polls)];
  t.diagnostic(`after a day ${JSON.stringify(day)}, after a week of ${polls} polls ${JSON.stringify(week)}`);
  // A row that stayed behind for each queue that went would be thousands of nodes, and the week's points 6 MB.
  assert.ok(week.nodes < day.nodes + 1000 && week.jsEventListeners < day.jsEventListeners + 200);
  assert.ok(week.bytes < day.bytes + 3e6);
  await tab.button('3h').click();
  await tab.page.getByRole('img', { name: /^Available tasks: peak of 89 in the last 3h/ }).waitFor();
});

test("a week's polls leave the broker as large as it was", async (t) => {
  const broker = await startBroker(t);
  await broker.enqueueMany(5, (at) => ({ queue: `q${at}`, type: 't' }));
  const call = async (poll: number) => {
    const [method, body] =
      poll % 7 < 2
        ? ['StatsService/GetStats', '{"includePoints": true}']
        : ['AdminService/GetStatus', '{"maxAge": "1s"}'];
    const headers = { 'Content-Type': 'application/json' };
    const asked = request(`${broker.url}penstock.v1.${method}`, { method: 'POST', headers }).end(body);
    const [answer] = (await once(asked, 'response')) as [IncomingMessage];
    assert.equal(answer.statusCode, 200);
    await once(answer.resume(), 'end');
  };
  const residentAfter = async (polls: number) => {
    const poller = async () => {
      while (polls > 0) await call(polls--);
    };
    await Promise.all([poller(), poller(), poller(), poller()]);
    return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${broker.process.pid}/status`, 'utf8'))![1]);
  };
  const callsADay = (1.4 * weekOfPolls) / 7;
  const [day, week] = [await residentAfter(callsADay), await residentAfter(6 * callsADay)];
  t.diagnostic(`${day} KiB after a day, ${week} KiB after a week`);
  assert.ok(week < day + 16_000);
});
