// enqueueAll, waitAll, and lists across queues. tests/languages/cases/many_tasks.yaml has the shared rules.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineTask, PartialEnqueueError, PenstockError, Worker, type NewTask } from '../src/index';
import { fakeTask, TestQueue } from '../src/testing';
import { client, forever, makeWorker, until, useBroker } from './worker_setup';

useBroker('--limits.message=128KiB', '--limits.payload=32KiB', '--limits.result=32KiB', '--limits.checkpoint=32KiB');

const numbered = (count: number, queue = 'q'): NewTask[] =>
  Array.from({ length: count }, (_, payload) => ({ queue, type: 't', payload }));

async function failureOf(call: Promise<unknown>): Promise<PartialEnqueueError> {
  const error: unknown = await call.catch((thrown: unknown) => thrown);
  assert.ok(error instanceof PartialEnqueueError);
  return error;
}

/** Calls `observe` with the number of tasks in each request. It may throw to fail the request. */
function observeRequests(queue: TestQueue, observe: (tasks: number) => void): void {
  const add = queue.client['add'];
  queue.client['add'] = (specs, ...rest) => (observe(specs.length), add(specs, ...rest));
}

for (const withMiddleware of [false, true]) {
  const setUp = (): { queue: TestQueue; seen: unknown[] } => {
    const queue = new TestQueue();
    const seen: unknown[] = [];
    if (withMiddleware) queue.client.use((tasks, next) => (seen.push(...tasks), next(tasks)));
    return { queue, seen };
  };
  const suffix = withMiddleware ? ', with middleware' : '';

  test(`enqueueAll reads lazily, and bounds its requests${suffix}`, async () => {
    const { queue } = setUp();
    const requests: number[][] = [];
    let read = 0;
    observeRequests(queue, (tasks) => requests.push([tasks, read]));
    async function* tasks(): AsyncIterable<NewTask> {
      for (const task of numbered(1000)) yield (read++, task);
      for (const task of numbered(3)) yield (read++, { ...task, payload: Buffer.alloc(400_000) });
    }
    assert.equal((await queue.client.enqueueAll(tasks())).length, 1003);
    assert.deepEqual(requests.flat(), [1000, 1000, 2, 1003, 1, 1003]);
  });

  test(`enqueueAll stores exactly the tasks before the first failure${suffix}`, async () => {
    const failures: [Partial<NewTask>, string][] = [
      [{ priority: 10 }, 'tasks[7].priority'],
      [{ payload: NaN }, 'tasks[7].payload'],
      [{ files: { a: '/no/such/file' } }, 'tasks[7].files.a'],
    ];
    for (const [change, field] of failures) {
      const { queue, seen } = setUp();
      const tasks = numbered(20).map((task, at) => (at === 7 ? { ...task, ...change } : task));
      const error = await failureOf(queue.client.enqueueAll(tasks));
      assert.deepEqual(
        [error.code, error.field, error.stored.length, error.unknown],
        ['INVALID_ARGUMENT', field, 7, 0],
      );
      assert.match(error.message, /tasks\[7\]; 7 tasks are stored/);
      assert.deepEqual(
        queue.enqueued().map(({ payload }) => payload),
        [0, 1, 2, 3, 4, 5, 6],
      );
      assert.equal(new Set(seen).size, seen.length);
    }
  });

  test(`enqueueAll reports a failing iterator and a missing response${suffix}`, async () => {
    const { queue } = setUp();
    const cause = new RangeError('the cursor is closed');
    function* broken(): Iterable<NewTask> {
      yield* numbered(3);
      throw cause;
    }
    const early = await failureOf(queue.client.enqueueAll(broken()));
    assert.deepEqual([early.code, early.cause, early.stored.length, early.unknown], ['UNKNOWN', cause, 3, 0]);
    observeRequests(queue, (tasks) => {
      if (tasks < 1000) throw new PenstockError('DEADLINE_EXCEEDED', 'timed out; the outcome is unknown');
    });
    const late = await failureOf(queue.client.enqueueAll(numbered(1200)));
    assert.deepEqual([late.code, late.stored.length, late.unknown], ['DEADLINE_EXCEEDED', 1000, 200]);
  });
}

test('enqueueAll waits for a broker that is overloaded only once', async () => {
  const queue = new TestQueue();
  const requests: number[] = [];
  observeRequests(queue, (tasks) => {
    requests.push(tasks);
    throw new PenstockError('RESOURCE_EXHAUSTED', 'overloaded', { limit: 'limits.mailbox', retryAfter: 100 });
  });
  const error = await failureOf(queue.client.enqueueAll(numbered(8)));
  assert.deepEqual([requests, error.limit, error.unknown], [[8], 'limits.mailbox', 0]);
});

test('a signal ends enqueueAll while its iterator has stalled', async () => {
  const stop = new AbortController();
  async function* stalls(): AsyncIterable<NewTask> {
    yield* numbered(1000);
    stop.abort();
    await forever();
  }
  const error = await failureOf(new TestQueue().client.enqueueAll(stalls(), { signal: stop.signal }));
  assert.deepEqual([error.code, error.stored.length, error.unknown], ['CANCELLED', 1000, 0]);
});

test('middleware that retries stores no task twice', async () => {
  const queue = new TestQueue();
  queue.client.use((tasks, next) => next(tasks).catch(() => next(tasks.map((task) => ({ ...task, priority: 1 })))));
  await queue.client.enqueueAll([...numbered(3), { queue: 'q', type: 't', priority: 10 }]);
  assert.equal(queue.enqueued().length, 4);
});

test('an inline test queue runs the tasks after storing each once', async () => {
  const worker = new Worker({ queues: ['q'] }).handle('other', () => 1);
  const queue = new TestQueue({ worker, inline: true });
  await assert.rejects(queue.client.enqueueAll(numbered(4)), /no handler/);
  assert.equal(queue.enqueued().length, 4);
});

test('waitAll in a test queue has typed results and the errors of single tasks', async () => {
  const half = defineTask<{ n: number }, number>('q', 'half', { maxAttempts: 1 });
  const worker = new Worker().handle(half, ({ n }) => (n % 2 === 0 ? n / 2 : assert.fail('odd')));
  const queue = new TestQueue({ worker });
  const tasks = await queue.client.enqueueAll([4, 5].map((n) => half.with({ n })));
  await assert.rejects(queue.client.waitAll(tasks), /runUntilIdle/);
  await assert.rejects(queue.runUntilIdle(), /odd/);
  const settled: PromiseSettledResult<number>[] = await queue.client.waitAll([...tasks, 'none']);
  assert.deepEqual(
    settled.map((each) => (each.status === 'fulfilled' ? each.value : each.reason.code)),
    [2, 'ABORTED', 'NOT_FOUND'],
  );
  await assert.rejects(queue.client.waitAll([{ queue: 'q', uniqueKey: 'k' } as never]), { field: 'tasks[0]' });
});

test("enqueueAll adapts to the broker's message limit, which enqueueMany names it for", async () => {
  const tasks = numbered(20, 'small').map((task) => ({ ...task, payload: Buffer.alloc(30_000) }));
  await assert.rejects(client.enqueueMany(tasks), /enqueueAll/);
  await assert.rejects(client.enqueueMany(numbered(10_001)), /enqueueAll/);
  const ids = (await client.enqueueAll(tasks)).map(({ id }) => id);
  assert.deepEqual([ids, (await client.queues.get('small')).stats?.enqueuedTotal], [ids.toSorted(), 20]);
});

test('enqueueAll fills a queue at once, and waits for room only with the task that does not fit', async (t) => {
  const { worker, queue } = makeWorker(t);
  await client.queues.create(queue, { maxWaiting: 10 });
  await client.enqueueAll(numbered(3, queue));
  const enqueued = client.enqueueAll(numbered(10, queue), { timeout: '1h' });
  await until(async () => (await client.queues.get(queue)).stats?.enqueuedTotal === 10);
  worker.handle('t', () => undefined).start();
  assert.equal((await enqueued).length, 10);
});

test('waitAll returns more results than one request can name', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('t', (payload) => payload).start();
  const settled = await client.waitAll(await client.enqueueAll(numbered(1100, queue)));
  assert.deepEqual(
    settled,
    numbered(1100).map(({ payload }) => ({ status: 'fulfilled', value: payload })),
  );
  assert.deepEqual(await client.waitAll([]), []);
});

test('an unset variable does not list all queues or all tenants', async () => {
  await assert.rejects(async () => client.list({ queue: undefined } as object), { code: 'INVALID_ARGUMENT' });
  await assert.rejects(async () => client.list({ group: undefined }), { field: 'filter.group' });
});

test('the error for too many follow-up tasks names map and enqueueAll', () => {
  const task = fakeTask();
  assert.throws(() => numbered(1001).forEach(() => task.enqueue('q', 't')), /step\.map.*enqueueAll/);
});
