// Files in handlers, with TestQueue and fakeTask.
import assert from 'node:assert/strict';
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Worker, type Handler, type Task, type TaskFile, type TaskOptions } from '../src/index';
import { fakeTask, TestQueue } from '../src/testing';
import { patterned, temporaryDirectory, textOf } from './files_setup';
import { forever } from './worker_setup';

const files = { 'in.csv': Buffer.from('rows') };

async function runOne(handler: Handler, options: TaskOptions = {}): Promise<{ queue: TestQueue; task: Task }> {
  const queue = new TestQueue({ worker: new Worker({ queues: ['q'] }).handle('t', handler) });
  const enqueued = await queue.client.enqueue('q', 't', 1, { files, maxAttempts: 3, ...options });
  await queue.runUntilIdle().catch((error: unknown) => assert.match(String(error), /is dead/));
  return { queue, task: await queue.client.wait(enqueued) };
}

test('only the completing attempt publishes its files, with those that a checkpoint has kept', async () => {
  const { queue, task } = await runOne(async (_, task) => {
    await task.attach(`before-${task.attempt}`, await task.open('in.csv'));
    task.saveCheckpoint('saved');
    await task.attach(`after-${task.attempt}`, Buffer.from('x'));
    if (task.attempt === 1) throw new Error('again');
  });
  assert.deepEqual(
    task.files!.map(({ name }) => name),
    ['after-2', 'before-1', 'before-2'],
  );
  assert.equal(await textOf(queue.client.openFile(task, 'before-1')), 'rows');
  await assert.rejects(queue.client.openFile(task, 'in.csv'), { code: 'NOT_FOUND', message: /before-1/ });
});

test('a name selects only an output unless the caller asks for the input, and a TaskFile selects either', async () => {
  const { queue, task } = await runOne((_, task) => task.attach('in.csv', Buffer.from('new')), { keepInput: true });
  assert.equal(await textOf(queue.client.openFile(task, 'in.csv')), 'new');
  assert.equal(await textOf(queue.client.openFile(task, 'in.csv', { input: true })), 'rows');
  assert.deepEqual(task.result, task.files![0]);
  assert.equal(await textOf(queue.client.openFile(task, task.inputFiles![0]!)), 'rows');
  const unfinished = await queue.client.enqueue('q', 't', 1, { files });
  await assert.rejects(unfinished.openFile('in.csv'), { code: 'FAILED_PRECONDITION', message: /input: true/ });
  const dead = await runOne(() => assert.fail());
  await assert.rejects(dead.queue.client.openFile(dead.task, 'in.csv'), { code: 'NOT_FOUND' });
});

test('an uncaught error rejects the task only if a retry would repeat it', async (t) => {
  const sparse = join(temporaryDirectory(t), 'sparse');
  writeFileSync(sparse, '');
  truncateSync(sparse, (256 << 20) + 1);
  const permanent: [RegExp, Handler][] = [
    [/limits\.file/, (_, task) => task.attach('a', sparse)],
    [/a file's name/, (_, task) => task.attach('../a', Buffer.of(1))],
    [/no input file 'other'.*'in\.csv'/, (_, task) => task.open('other')],
    [/task\.attach/, () => Buffer.alloc(2 << 20)],
  ];
  for (const [message, handler] of permanent) {
    const { task } = await runOne(handler);
    assert.deepEqual([task.deadReason, task.attempt], ['rejected', 1]);
    assert.match(task.error!.message, message);
  }
  assert.equal((await runOne((_, task) => task.attach('a', `${sparse}.missing`))).task.attempt, 3);
});

test('an attach that is not awaited is stored before the outcome, or fails the task', async () => {
  async function* late(): AsyncIterable<string> {
    await setImmediate();
    yield 'late';
  }
  assert.equal((await runOne((_, task) => void task.attach('a', late()))).task.files![0]!.size, 4);
  assert.equal((await runOne((_, task) => void task.attach('..', late()))).task.state, 'dead');
  assert.equal((await runOne((_, task) => task.attach('..', late()).catch(() => 1))).task.state, 'completed');
});

test('a failed attach passes its error to the writer of its stream', async () => {
  const [node, web] = [new PassThrough(), new TransformStream()];
  const task = fakeTask();
  void task.attach('2027/rows.csv', node);
  await assert.rejects(pipeline([patterned(1 << 20)], node), /a file's name/);
  void task.attach('rows.csv', { source: web.readable });
  task.cancel();
  await assert.rejects(web.writable.getWriter().closed, { name: 'TaskCancelled' });
});

test('a follow-up task takes stored files only', async () => {
  const task = fakeTask({ files });
  assert.throws(() => task.enqueue('q', 'next', 1, { files }), /task\.attach/);
  const report = await task.attach('report.html', Buffer.from('<p>'));
  task.enqueue('q', 'next', 1, { files: { ...task.files, renamed: JSON.parse(JSON.stringify(report)) } });
  const passed = task.recorded.enqueued[0]!.files!;
  assert.deepEqual([passed['renamed']!.file_id, String(passed['in.csv']!.data)], [report.file_id, 'rows']);
  assert.deepEqual(task.recorded.files, { 'report.html': { ...report, data: Buffer.from('<p>') } });
  assert.deepEqual(Object.keys(report), ['name', 'content_type', 'size', 'sha256', 'file_id']);
  assert.equal(report.content_type, 'text/html');
  assert.equal((await task.attach('a', report, 'text/plain')).content_type, 'text/plain');
});

test('a cancellation ends transfers, also of a stream that nobody listens to', async () => {
  const task = fakeTask({ files: { in: patterned(3 << 20) } });
  const [read, abandoned] = [await task.open('in'), await task.open('in')];
  const attached = task.attach('a', { [Symbol.asyncIterator]: () => ({ next: forever }) });
  await setImmediate();
  task.cancel();
  await assert.rejects(attached, { name: 'TaskCancelled' });
  await assert.rejects(read.toArray(), { name: 'TaskCancelled' });
  await new Promise((resolve) => abandoned.resume().on('close', resolve));
  assert.deepEqual(task.recorded.files, {});
});

test('each task of a batch has its own files', async () => {
  const worker = new Worker({ queues: ['q'] }).handleBatch('t', (items) =>
    Promise.all(items.map(async ({ task }) => task.attach('out', await task.open('in')))),
  );
  const queue = new TestQueue({ worker });
  const tasks = await queue.client.enqueueMany(
    ['a', 'b'].map((text) => ({ queue: 'q', type: 't', files: { in: Buffer.from(text) } })),
  );
  await queue.runUntilIdle();
  assert.deepEqual(await Promise.all(tasks.map((task) => textOf(task.openFile('out')))), ['a', 'b']);
});

test('inputs that share their content are opened under their own names', async () => {
  const worker = new Worker({ queues: ['q'] })
    .handle('t', (_, task) =>
      task.enqueue('q', 'next', 1, { files: { a: task.files['in.csv']!, b: task.files['in.csv']! } }),
    )
    .handle('next', async (_, task) => assert.equal((await task.open('b')).file.name, 'b'));
  await new TestQueue({ worker, inline: true }).client.enqueue('q', 't', 1, { files });
});

test('a test queue links the files that a broker would link, also by a uid in any spelling', async () => {
  const worker = new Worker({ queues: ['q'] }).handle('t', (_, task) => task.attach('out #1', Buffer.from('done')));
  const queue = new TestQueue({ worker });
  const uid = await queue.client.enqueueIn(() => undefined, { queue: 'q', type: 't' });
  const spelled = uid.toUpperCase().replaceAll('-', '');
  const { url, expireTime } = await queue.client.fileLink(spelled, 'out #1', { lifetime: '2d' });
  assert.equal(url, `https://penstock.invalid/${(await queue.client.get(spelled)).id}/out%20%231`);
  assert.ok(+expireTime > Date.now() + 86_400_000);
  await queue.runUntilIdle();
  assert.equal(await textOf(queue.client.openFile(spelled, 'out #1')), 'done');
  await assert.rejects(queue.client.fileLink(uid, 'other'), { code: 'NOT_FOUND', message: /out #1/ });
  await assert.rejects(queue.client.fileLink('none', 'out #1'), { code: 'NOT_FOUND' });
});

test('a handler reads any file whose TaskFile it has, and an input that it returns becomes an output', async () => {
  const worker = new Worker({ queues: ['q'] })
    .handle('t', (_, task) => (task.enqueue('q', 'next', task.files['in.csv']), { echo: task.files['in.csv'] }))
    .handle('next', (file, task) => textOf(task.open(file as TaskFile)).then((text) => assert.equal(text, 'rows')));
  const { client } = new TestQueue({ worker, inline: true });
  const task = await client.enqueue('q', 't', 1, { files: { ...files, other: Buffer.of(1) } });
  assert.deepEqual(
    (await client.get(task)).files!.map(({ name }) => name),
    ['in.csv'],
  );
});

test('follow-up tasks that differ only in their files are not repeats of those in a checkpoint', async () => {
  const { queue } = await runOne(async (_, task) => {
    const file = await task.attach(`out-${task.attempt}`, Buffer.of(task.attempt));
    task.enqueue('other', 'next', 1, { files: { a: file } });
    task.saveCheckpoint('saved');
    if (task.attempt === 1) throw new Error('again');
  });
  assert.deepEqual(
    queue.enqueued('next').map(({ files }) => files!['a']!.data[0]),
    [1, 2],
  );
});
