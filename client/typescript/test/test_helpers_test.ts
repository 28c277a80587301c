// TestQueue and fakeTask, without a broker.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { Client, currentTask, defineTask, Release, Snooze, Worker } from '../src/index';
import { fakeTask, TestQueue } from '../src/testing';

const welcome = defineTask<{ to: string; at?: string }, string>('mail', 'welcome', { maxAttempts: 3 });
const audit = defineTask('audit', 'audit');

test("enqueues of the application's client are recorded as a handler would get them", async () => {
  const client = new Client().use((tasks, next) => next(tasks.map((task) => ({ ...task, group: 'acme' }))));
  const queue = new TestQueue({ client });
  const payload = { to: 'ada', at: new Date(0).toISOString() };
  await client.enqueue(welcome.with(payload, { delay: '1m' }));
  const task = queue.assertEnqueued(welcome, payload);
  assert.deepEqual([task.payload.at, task.delay, task.group], ['1970-01-01T00:00:00.000Z', 60_000, 'acme']);
  assert.throws(() => queue.assertEnqueued(welcome, { to: 'bea' }), /'bea'.*enqueued tasks:.*'ada'/s);
  await assert.rejects(client.enqueueMany([audit.with(), { queue: 'two words', type: 'a' }]), { field: 'queue' });
  assert.deepEqual(queue.enqueued(audit), []);
  assert.throws(() => new TestQueue({ client }), /another TestQueue/);
  await queue.close();
  assert.deepEqual(Object.keys(client), Object.keys(new Client()));
});

test('runUntilIdle runs retries, follow-up tasks and hooks', async () => {
  const events: unknown[] = [];
  const worker = new Worker().handle(audit, () => events.push(currentTask()!.type));
  worker.handle(welcome, ({ to }, task) => {
    task.saveCheckpoint('saved');
    task.enqueue(audit.with());
    if (task.attempt < 3) throw new Error('again');
    return `${to} ${task.checkpoint}`;
  });
  for (const event of ['start', 'stop', 'failed', 'dead'] as const) worker.on(event, () => events.push(event));
  const queue = new TestQueue({ worker });
  const task = await queue.client.enqueue(welcome.with({ to: 'ada' }));
  await assert.rejects(task.result(), /first call runUntilIdle/);
  await queue.runUntilIdle();
  assert.equal(await task.result(), 'ada saved');
  await queue.close();
  assert.deepEqual(events, ['start', 'failed', 'failed', 'audit', 'stop']);
});

test('a watch yields every state and progress report', async () => {
  const worker = new Worker().handle(welcome, (_, task) => {
    task.progress(50 * task.attempt);
    if (task.attempt === 1) throw new Error('again');
    return 'sent';
  });
  const queue = new TestQueue({ worker });
  const { id } = await queue.client.enqueue(welcome.with({ to: 'ada' }));
  const watch = queue.client.watch(id);
  assert.equal((await watch.next()).value!.state, 'available');
  const seen: string[] = [];
  const read = async (): Promise<void> => {
    for await (const { state, progress } of watch) seen.push(`${state} ${progress?.percent ?? '-'}`);
  };
  await Promise.all([read(), queue.runUntilIdle()]);
  assert.equal(seen.join(', '), 'running -, running 50, available 50, running -, running 100, completed 100');

  const waiting = await queue.client.enqueue(audit.with());
  const controller = new AbortController();
  const [aborted, closed] = [
    queue.client.watch(waiting.id, { signal: controller.signal }),
    queue.client.watch(waiting.id),
  ];
  await Promise.all([aborted.next(), closed.next()]);
  controller.abort(new Error('the page was closed'));
  await assert.rejects(aborted.next(), /the page was closed/);
  await queue.close();
  await assert.rejects(closed.next(), { code: 'CANCELLED' });
});

test('a dead task fails the run with its cause, after the other tasks', async () => {
  const cause = new Error('no mailbox');
  const worker = new Worker().handle(welcome, () => Promise.reject(cause));
  const queue = new TestQueue({ worker: worker.handle(audit, (_, { signal }) => once(signal, 'abort')) });
  const [, slow] = await queue.client.enqueueMany([
    welcome.with({ to: 'ada' }),
    audit.with(undefined, { runTimeout: 1, maxAttempts: 1 }),
  ]);
  await assert.rejects(queue.runUntilIdle(), { code: 'ABORTED', message: /attempt 3: Error: no mailbox/, cause });
  assert.equal((await queue.client.get(slow.id)).error!.type, 'timeout');
});

test('delays, snoozes, priorities, FIFO keys and unique keys decide what runs', async () => {
  const ran: string[] = [];
  const worker = new Worker({ queues: ['q'] }).handle('t', (name) => {
    if (ran.push(name) === 2) throw new Snooze('1h');
  });
  const queue = new TestQueue({ worker });
  const tasks = {
    late: { delay: '2h' },
    first: { key: 'k' },
    second: { key: 'k' },
    urgent: { priority: 9, uniqueKey: 'u' },
    duplicate: { uniqueKey: 'u' },
  };
  for (const [name, options] of Object.entries(tasks)) await queue.client.enqueue('q', 't', name, options);
  for (let hour = 0; hour < 3; hour++) {
    await queue.runUntilIdle();
    ran.push('|');
    queue.advance('1h');
  }
  assert.equal(ran.join(' '), 'urgent first | first second | late |');
});

test('inline enqueues may be concurrent, nested and batched', async () => {
  const worker = new Worker({ queues: ['q'] });
  const { client } = new TestQueue({ worker, inline: true });
  const sum = async (n: number): Promise<number> => (await client.enqueue('q', 'sum', n)).result();
  worker.handle('sum', async (n) => n && n + (await sum(n - 1)));
  worker.handleBatch('size', (tasks) => tasks.map(() => tasks.length), { maxSize: 2 });
  assert.deepEqual(await Promise.all([sum(3), sum(4)]), [6, 10]);
  const tasks = await client.enqueueMany([1, 2, 3].map(() => ({ queue: 'q', type: 'size' })));
  assert.deepEqual(await Promise.all(tasks.map((task) => task.result())), [2, 2, 1]);
});

test('what TestQueue does not model throws', async () => {
  const release = new Release();
  const worker = new Worker({ queues: ['q'] }).handle('loop', () => Promise.reject(release));
  worker.handle('cool', () => Promise.reject(new Snooze(1, { cool: 'type' })));
  const debounced = { queue: 'q', type: 'a', uniqueKey: { key: 'k', conflict: 'debounce' } } as const;
  const cases: [(client: Client) => Promise<unknown>, RegExp][] = [
    [(client) => client.queues.pause('q'), /use TestBroker/],
    [(client) => client.schedules.upsert('s', { times: { cron: '@daily' }, task: audit.with() }), /use TestBroker/],
    [(client) => client.bulk.wait('1'), /use TestBroker/],
    [(client) => client.enqueueMany([debounced, debounced]), /debounce/],
    [(client) => client.enqueue('q', 'cool'), /cooldowns/],
    [(client) => client.enqueue('q', 'cool', 1, { expireTime: new Date(1) }), /expireTime/],
    [(client) => client.enqueue('q', 'unknown'), /no handler for 'unknown'/],
    [(client) => client.enqueue('q', 'loop'), /not idle/],
  ];
  for (const [call, message] of cases)
    await assert.rejects(async () => call(new TestQueue({ worker, inline: true }).client), message);
});

test('a fake task records what a handler does, and checks it as a real one does', () => {
  const task = fakeTask({ attempt: 2, checkpoint: 'page 1' });
  task.progress(50, 'half');
  task.log('line');
  task.saveCheckpoint('page 2');
  task.enqueue(welcome.with({ to: 'ada' }));
  assert.throws(() => task.enqueue('q', 't', 1, { attempts: 1 } as never), /'maxAttempts'/);
  assert.throws(() => task.enqueue(welcome as never, { to: 'ada' } as never), /definition.with/);
  assert.throws(() => task.saveCheckpoint({ page: 3 } as never), { field: 'checkpoint' });
  assert.throws(() => task.progress({ done: 3 } as never), { field: 'percent' });
  const { progress, logs, checkpoints, enqueued } = task.recorded;
  assert.deepEqual([progress, logs, checkpoints.map(String)], [[{ percent: 50, text: 'half' }], ['line'], ['page 2']]);
  assert.deepEqual(
    enqueued.map(({ payload }) => payload),
    [{ to: 'ada' }],
  );
  assert.deepEqual([task.attempt, String(task.checkpoint), task.run(currentTask) === task], [2, 'page 1', true]);
  task.cancel('shutdown');
  assert.equal(task.signal.reason.reason, 'shutdown');
});
