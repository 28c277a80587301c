// Files with a broker. tests/languages/cases/files.yaml has the rules that all libraries share.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Client, Workflow, type OutboxRow, type TaskFile } from '../src/index';
import { TestQueue } from '../src/testing';
import { byExtension } from '../src/testing/content_types';
import { Checkpoints } from '../src/worker/checkpoints';
import { bytesOf, patterned, temporaryDirectory, textOf } from './files_setup';
import { broker, client, makeWorker, noBackoff, useBroker } from './worker_setup';

useBroker('--limits.file=4MiB', '--web.address=127.0.0.1:0');

const files = { in: Buffer.from('input') };

test('a sandboxed handler reads and attaches files through its worker', async (t) => {
  const { worker, queue } = makeWorker(t, { sandbox: { module: join(__dirname, 'programs/files_app.js') } });
  worker.handle('copy', () => assert.fail('not in the sandbox'), { sandboxed: true }).start();
  const large = patterned(2_500_000);
  const task = await client.enqueue(queue, 'copy', { name: 'out' }, { files: { in: large } });
  assert.deepEqual([await task.result()], (await client.get(task)).files);
  assert.ok(large.equals(await bytesOf(task.openFile('out'))));
  assert.equal((await client.wait(await client.enqueue(queue, 'copy', { name: 'out' }))).deadReason, 'rejected');
});

test('an oversized file rejects the task, also in a step with retries', async (t) => {
  const { worker, queue } = makeWorker(t);
  let runs = 0;
  worker.handle('t', (_, task) =>
    task.step.run('big', () => (runs++, task.attach('a', Buffer.alloc(5 << 20))), { maxAttempts: 3, ...noBackoff }),
  );
  worker.start();
  const task = await client.wait(await client.enqueue(queue, 't', 1, noBackoff));
  assert.deepEqual([task.deadReason, runs], ['rejected', 1]);
  assert.match(task.error!.message, /limits\.file/);
});

test("a step's files outlast its run, unless the step fails", async (t) => {
  const { worker, queue } = makeWorker(t);
  async function* late(): AsyncIterable<string> {
    await setImmediate();
    yield 'late';
  }
  let runs = 0;
  worker.handle('t', async (_, task) => {
    await task.step.run('unawaited', () => void task.attach('kept', late()));
    const failing = async (): Promise<never> => Promise.reject(new Error((await task.attach('lost', late())).name));
    await task.step.run('failing', failing).catch(() => undefined);
    await task.step.run('last', () => 1);
    if (++runs === 1) throw new Error('again');
    await task.attach('outside', late());
  });
  worker.start();
  const task = await client.wait(await client.enqueue(queue, 't', 1, noBackoff));
  assert.deepEqual(
    task.files!.map(({ name }) => name),
    ['kept', 'outside'],
  );
});

test('a checkpoint keeps exactly the files before it, although its report is slow', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('t', async (_, task) => {
    if (task.checkpoint !== undefined) return;
    await task.attach('state', Buffer.from('saved'));
    // A slow session delivers the checkpoint only with the outcome.
    const checkpoints: (() => void)[] = [];
    const send = Checkpoints.prototype['sendWithSession'];
    t.mock.method(
      Checkpoints.prototype,
      'sendWithSession' as never,
      function (this: Checkpoints, ...args: Parameters<typeof send>) {
        checkpoints.push(() => send.apply(this, args));
      } as never,
    );
    task.saveCheckpoint('first');
    await task.attach('state', Buffer.from('unsaved'));
    checkpoints.forEach((deliver) => deliver());
    throw new Error('again');
  });
  worker.start();
  const task = await client.wait(await client.enqueue(queue, 't', 1, noBackoff));
  assert.equal(await textOf(client.openFile(task, task.files![0]!)), 'saved');
});

test('a wait for an outbox row says that the relay has not enqueued it', async () => {
  const uid = await client.enqueueIn(() => Promise.resolve(1), { queue: 'outbox', type: 't' });
  await assert.rejects(client.wait(uid, { timeout: 1 }), { code: 'DEADLINE_EXCEEDED', message: /penstock-relay/ });
});

test('a map gives its files to all children, and a child refuses other sources', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('child', (_, task) => textOf(task.open('in')));
  worker.handle('map', async (_, task) => task.step.map('all', 'child', [1, 2], { files: task.files }));
  worker.handle('invalid', (_, task) => task.step.call('one', 'child', 1, { files })).start();
  assert.deepEqual(await (await client.enqueue(queue, 'map', 1, { files })).result(), ['input', 'input']);
  assert.match((await client.wait(await client.enqueue(queue, 'invalid'))).error!.message, /task\.attach/);
});

test("a child reads a TaskFile in its payload, with that TaskFile's name and content type", async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('child', async (file, task) => {
    const content = await task.open(file as TaskFile);
    return [content.file, String(await content.toArray())];
  });
  worker.handle('parent', (_, task) => task.step.call('one', 'child', task.files['in'])).start();
  const task = await client.enqueue(queue, 'parent', 1, {
    files: { in: { source: files.in, contentType: 'text/x-own' } },
  });
  const [file, text] = (await task.result()) as [TaskFile, string];
  assert.deepEqual([file.name, file.content_type, text], ['in', 'text/x-own', 'input']);
  // The result has the TaskFile of an input.
  assert.equal(await textOf(task.openFile('in')), 'input');
});

test('the steps of a graph get files from its input and from each other', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('first', (_, task) => task.attach('middle', task.files['in']!));
  worker.handle('second', (_, task) => Object.keys(task.files).sort()).start();
  const flow = new Workflow('graph', { queue });
  const first = flow.add('first', 'first', 1, { filesFrom: [flow.input] });
  flow.add('second', 'second', 1, { filesFrom: [first, flow.input] });
  assert.deepEqual(await (await client.enqueueWorkflow(flow, { files })).result(), ['in', 'middle']);
});

test('a link downloads an output or an input, for as long as was asked for', async (t) => {
  const { worker, queue } = makeWorker(t);
  const name = 'März #1.txt';
  await client.enqueue(queue, 't', 1, { files: { [name]: Buffer.from('input') }, keepInput: true, uniqueKey: 'k' });
  const target = { queue, uniqueKey: 'k' };
  const output = await client.fileLink(target, name);
  const input = await client.fileLink(target, name, { input: true, lifetime: '1h' });
  worker.handle('t', (_, task) => task.attach(name, Buffer.from('output'))).start();
  await client.result(target);
  const download = async ({ url }: { url: string }): Promise<string> => (await fetch(url)).text();
  assert.deepEqual([await download(output), await download(input)], ['output', 'input']);
  assert.ok(+output.expireTime - +input.expireTime > 22 * 3_600_000);
  await assert.rejects(client.fileLink(target, 'other'), { code: 'NOT_FOUND' });
});

test('fetch finds a cached result by the content of its files, and invalidateCache by their TaskFiles', async (t) => {
  const { worker, queue } = makeWorker(t);
  let runs = 0;
  worker.handle('t', () => ++runs).start();
  const task = { queue, type: 't', cache: { ttl: '1h' }, files: { 'a.csv': Buffer.from('a') } };
  const other = { ...task, files: { 'a.csv': Buffer.from('b') } };
  for (const [each, value] of [
    [task, 1],
    [task, 1],
    [other, 2],
  ] as const)
    assert.equal((await client.fetch(each)).value, value);
  await assert.rejects(client.invalidateCache(task), { field: 'files.a.csv', message: /cache\.key/ });
  const key = (await client.enqueue(task.queue, 't', undefined, { cache: task.cache, files: task.files })).cache!.key;
  assert.equal(await client.invalidateCache({ queue, key }), true);
  const { taskId, value } = await client.fetch({ ...task, keepInput: true });
  const { inputFiles } = await client.get(taskId, { includePayload: true });
  assert.equal(await client.invalidateCache({ ...task, files: inputFiles }), true);
  assert.deepEqual([value, (await client.fetch(task)).value], [3, 4]);
});

test('an outbox row refers to uploads that wait for days', async () => {
  const rows: OutboxRow[] = [];
  await client.enqueueIn((row) => Promise.resolve(rows.push(row)), { queue: 'outbox', type: 't', files });
  await broker.advance('6d');
  const task = await client.enqueue('outbox', 't', 1, { files: JSON.parse(rows[0]!.options).files });
  assert.equal(await textOf(task.openFile('in', { input: true })), 'input');
});

test('a task with files is not spooled', async (t) => {
  const spooling = new Client({ endpoint: broker.endpoint, spoolDir: temporaryDirectory(t), failFast: true });
  const task = (await spooling.enqueueOrSpool({ queue: 'spooling', type: 't', files }))!;
  const { inputFiles } = await client.get(task, { includePayload: true });
  await broker.stop();
  try {
    await assert.rejects(spooling.enqueueOrSpool({ queue: 'spooling', type: 't', files: inputFiles }), {
      code: 'UNAVAILABLE',
    });
    assert.equal((await spooling.spoolStatus()).pending, 0);
  } finally {
    await spooling.close();
    await broker.restart();
  }
});

test("the test helpers have the broker's names and content types", async () => {
  const names = [...[...byExtension.keys()].map((extension) => `a${extension}`), '.json', 'A.PDF', 'csv', 'Ã\x9c'];
  const empty = Object.fromEntries(names.map((name) => [name, Buffer.of()]));
  const typesIn = async (each: Client): Promise<Map<string, string>> => {
    const task = await each.get(await each.enqueue('types', 't', 1, { files: empty }), { includePayload: true });
    return new Map(task.inputFiles!.map((file) => [file.name, file.content_type]));
  };
  assert.deepEqual(await typesIn(new TestQueue().client), await typesIn(client));
});
