// Uploads and downloads, against an in-memory store whose responses the tests can delay or corrupt.
import assert from 'node:assert/strict';
import { createReadStream, createWriteStream, openAsBlob, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { lstat, stat, symlink, truncate, utimes } from 'node:fs/promises';
import { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { PassThrough, Readable, Writable } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { FileCalls } from '../src/files/calls';
import type { ReadFileResponse, UploadFileRequestInit } from '../src/gen/messages';
import { defineTask, PenstockError, Workflow, type Client, type FileSource, type NewTask } from '../src/index';
import { TestQueue } from '../src/testing';
import { bytesOf, patterned, temporaryDirectory } from './files_setup';
import { forever, latch } from './worker_setup';

type Interceptor = (method: string, request: UploadFileRequestInit, send: () => Promise<unknown>) => Promise<unknown>;

const input = { input: true };
const mebibyte = 1 << 20;
const large = patterned(3 * mebibyte + 5);

function setUp(intercept: Interceptor = (_, __, send) => send()): { client: Client; queue: TestQueue; log: string[] } {
  const queue = new TestQueue();
  const { client } = queue;
  const calls = client['fileCalls']({});
  const log: string[] = [];
  const intercepted: FileCalls = (method, request, signal) => {
    log.push(method);
    return intercept(method, request, () => calls(method, request, signal)) as never;
  };
  client['fileCalls'] = () => intercepted;
  return { client, queue, log };
}

test('every kind of source is stored completely', async (t) => {
  const { client, queue } = setUp();
  const path = join(temporaryDirectory(t), 'large');
  writeFileSync(path, large);
  async function* reusingItsBuffer(): AsyncIterable<Uint8Array> {
    const buffer = Buffer.alloc(70_001);
    for (let at = 0; at < large.length; at += buffer.length) yield buffer.subarray(0, large.copy(buffer, 0, at));
  }
  const files: Record<string, FileSource> = {
    path,
    url: pathToFileURL(path),
    bytes: new Uint8Array(large),
    blob: new Blob([large], { type: 'text/x-blob' }),
    fileBlob: await openAsBlob(path),
    node: createReadStream(path),
    web: new Blob([large]).stream(),
    iterable: reusingItsBuffer(),
    text: { source: Readable.from([String(large)]), contentType: 'text/x-own' },
  };
  const task = await client.enqueue('q', 't', 1, { files });
  for (const name of Object.keys(files)) assert.ok(large.equals(await bytesOf(task.openFile(name, input))), name);
  const stored = queue.assertEnqueued('t').files!;
  assert.deepEqual([stored['blob']!.content_type, stored['text']!.content_type], ['text/x-blob', 'text/x-own']);
});

test('sizes at the borders of parts', async () => {
  const { client } = setUp();
  for (const size of [0, 1, 65_535, 65_536, 65_537, mebibyte, 65_536 + mebibyte]) {
    const task = await client.enqueue('q', 't', 1, { files: { a: patterned(size) } });
    assert.ok(patterned(size).equals(await bytesOf(task.openFile('a', input))), String(size));
  }
});

test('an upload has at most 8 parts in flight, reads no further, and ends after their responses', async () => {
  const [full, release] = [latch(), latch()];
  let [inFlight, read] = [0, 0];
  const { client } = setUp(async (_, { offset, sha256 }, send) => {
    if (sha256 !== undefined) assert.equal(inFlight, 0);
    if (offset === undefined || sha256 !== undefined) return send();
    if (++inFlight === 8) full.open();
    await release;
    await setImmediate();
    return send().finally(() => inFlight--);
  });
  async function* source(): AsyncIterable<Uint8Array> {
    for (; read < 20; read++) yield Buffer.alloc(mebibyte);
  }
  const enqueued = client.enqueue('q', 't', 1, { files: { a: source() } });
  await full;
  await setImmediate();
  assert.deepEqual([inFlight, read], [8, 9]);
  release.open();
  await enqueued;
});

test('an invalid name, source or task fails before anything is sent', async (t) => {
  const { client, log } = setUp();
  const first = Buffer.of(1);
  const invalid: [unknown, RegExp][] = [
    [{ first, 'a/b': first }, /a file's name/],
    [{ first, second: '/no/such/file' }, /cannot read the path '\/no\/such\/file' \(ENOENT\)/],
    [{ first, second: temporaryDirectory(t) }, /is a directory/],
    [{ first, second: new URL('https://example.invalid/a') }, /scheme 'file:'/],
    [{ first, second: 5 }, /must be a path/],
    [{ first, second: { source: first, type: 'a/b' } }, /unknown option/],
    [['a.xml'], /sources by name.*got an array with 'a.xml'/],
    [new Map(), /sources by name/],
  ];
  for (const [files, message] of invalid)
    await assert.rejects(client.enqueue('q', 't', 1, { files } as object), { code: 'INVALID_ARGUMENT', message });
  await assert.rejects(client.enqueue('q', 't', 1, { files: { first }, priority: 10 }), { field: 'priority' });
  assert.deepEqual(log, []);
});

test('definitions, schedules, updates and the steps of a graph refuse what they cannot upload', async () => {
  const { client } = setUp();
  const files = { a: Buffer.of(1) };
  assert.throws(() => defineTask('q', 't', { files }), /definition\.with/);
  assert.throws(() => new Workflow('w', { queue: 'q', files }), /enqueueWorkflow/);
  const task = defineTask('q', 't').with(undefined, { files });
  await assert.rejects(client.schedules.create('s', { times: { cron: '@daily' }, task }), /not allowed in a schedule/);
  await assert.rejects(client.update('id', { files } as object), /cannot be updated/);
  const flow = new Workflow('w', { queue: 'q' });
  flow.add('a', 't', 1, { files });
  await assert.rejects(client.enqueueWorkflow(flow), /filesFrom/);
});

test('a failed call deletes its uploads, and fails its streams, except for a request that needs a response', async () => {
  const { client, queue, log } = setUp((_, { offset }, send) =>
    offset ? Promise.reject(new PenstockError('RESOURCE_EXHAUSTED', 'the disk is full')) : send(),
  );
  const [node, unread, later] = [new PassThrough(), new PassThrough(), new PassThrough()];
  node.write(large);
  const cancelled = latch<Error>();
  const web = new ReadableStream({ start: (controller) => controller.enqueue(large), cancel: cancelled.open });
  const request = Object.assign(new IncomingMessage(new Socket()), { method: 'POST' });
  const files = { small: Buffer.of(1), node, unread, request };
  await assert.rejects(client.enqueue('q', 't', 1, { files }), /disk is full/);
  const tasks = [web, later].map((a) => ({ queue: 'q', type: 't', files: { small: Buffer.of(1), a } }));
  await assert.rejects(client.enqueueAll(tasks), /disk is full/);
  for (const error of [node.errored, unread.errored, later.errored, await cancelled])
    assert.match(String(error), /full/);
  assert.deepEqual([request.destroyed, queue.enqueued()], [false, []]);
  assert.equal(log.filter((method) => method === 'abort').length, 4);
});

test('a rejected enqueue or insert deletes its uploads', async () => {
  const { client, log } = setUp();
  const files = { a: Buffer.of(1) };
  await assert.rejects(client.enqueue('q', 't', Buffer.alloc(2 * mebibyte), { files }), /in the option files/);
  client['sendToOutbox'] = () => Promise.reject(new RangeError('deadlock'));
  await assert.rejects(
    client.enqueueIn(() => undefined, { queue: 'q', type: 't', files }),
    RangeError,
  );
  assert.deepEqual(log, ['upload', 'abort', 'upload', 'abort']);
});

test('a signal ends an upload whose stream has stalled', async () => {
  const { client, log } = setUp();
  const stop = new AbortController();
  async function* stalls(): AsyncIterable<Uint8Array> {
    yield patterned(100_000);
    stop.abort(new Error('enough'));
    await forever();
  }
  await assert.rejects(client.enqueue('q', 't', 1, { files: { a: stalls() }, signal: stop.signal }), /enough/);
  assert.deepEqual(log, ['upload', 'abort']);
});

test('a stream that has failed or was read is not stored as an empty file', async () => {
  const { client } = setUp();
  const broken = new PassThrough();
  async function* first(): AsyncIterable<string> {
    broken.destroy(new Error('reset by the peer'));
    await setImmediate();
    yield 'a';
  }
  await assert.rejects(client.enqueue('q', 't', 1, { files: { first: first(), broken } }), /reset by the peer/);
  for (const stream of [Readable.from(['a']), new Blob(['a']).stream(), first()])
    await assert.rejects(client.enqueue('q', 't', 1, { files: { a: stream, b: stream } }), /already been read/);
  await assert.rejects(client.enqueue('q', 't', 1, { files: { a: Readable.from([1]) } }), /must yield Uint8Arrays/);
});

test('a stream that fails while middleware or an earlier task runs fails the call, and not the process', async () => {
  const calls: ((client: Client, tasks: NewTask[]) => Promise<unknown>)[] = [
    (client, tasks) => client.enqueueAll(tasks),
    (client, tasks) => client.enqueueAllIn(() => undefined, tasks),
    (client, tasks) => client.use((all, next) => setImmediate(all).then(next)).enqueueMany(tasks),
  ];
  for (const call of calls) {
    const { client } = setUp((_, __, send) => setImmediate().then(send));
    const sources = [Buffer.of(1), { source: new PassThrough().destroy(new Error('early')) }];
    const tasks = sources.map((a) => ({ queue: 'q', type: 't', files: { a } }));
    await assert.rejects(call(client, tasks), /early/);
  }
});

test('small files are sent 16 at a time, also across tasks, each before its path is reused', async (t) => {
  const path = join(temporaryDirectory(t), 'reused');
  const numbers = Array.from({ length: 20 }, (_, at) => at);
  function* tasks(): Iterable<NewTask> {
    for (const at of numbers) {
      writeFileSync(path, Buffer.of(at));
      yield { queue: 'q', type: 't', files: { a: path } };
    }
  }
  const inMemory = numbers.map((at) => ({ queue: 'q', type: 't', files: { a: Readable.from([Buffer.of(at)]) } }));
  for (const call of [
    (client: Client) => client.enqueueMany(inMemory),
    (client: Client) => client.enqueueAllIn(() => undefined, tasks()),
    (client: Client) => client.enqueueAll(numbers.map((at) => ({ ...inMemory[0]!, files: { a: Buffer.of(at) } }))),
  ]) {
    const [full, release] = [latch(), latch()];
    const { client, queue, log } = setUp((_, __, send) => (log.length === 16 && full.open(), release.then(send)));
    const enqueued = call(client);
    await full;
    await setImmediate();
    assert.equal(log.length, 16);
    release.open();
    await enqueued;
    assert.deepEqual(
      queue.enqueued().map(({ files }) => files!['a']!.data[0]),
      numbers,
    );
  }
});

test('enqueueAll stores the tasks before a failed upload, and deletes the uploads of the others', async () => {
  const lastIsSent = latch();
  const { client, queue, log } = setUp(async (_, { name }, send) => {
    if (name === 'last') lastIsSent.open();
    if (name !== 'bad') return send();
    await lastIsSent;
    throw new PenstockError('RESOURCE_EXHAUSTED', 'the disk is full');
  });
  const tasks = ['first', 'bad', 'last'].map((name) => ({ queue: 'q', type: 't', files: { [name]: Buffer.of(1) } }));
  await assert.rejects(client.enqueueAll(tasks), /stopped at tasks\[1\].*disk is full/);
  assert.deepEqual([queue.enqueued().length, log], [1, ['upload', 'upload', 'upload', 'abort']]);
});

test('a flowing stream is refused, because its start may be lost', async () => {
  const { client } = setUp();
  const observed = new PassThrough().on('data', () => undefined);
  async function* first(): AsyncIterable<string> {
    observed.write('lost');
    await setImmediate();
    observed.end('rest');
    observed.pause();
    yield 'a';
  }
  observed.once('data', () => observed.pause());
  await assert.rejects(client.enqueue('q', 't', 1, { files: { first: first(), observed } }), /'data' listener/);
});

test('a path that changes during its upload is refused', async (t) => {
  const path = join(temporaryDirectory(t), 'changing');
  for (const change of [() => truncate(path, 100_000), () => truncate(path, 4 * mebibyte), () => utimes(path, 1, 1)]) {
    writeFileSync(path, large);
    const { client, log } = setUp((_, __, send) => change().then(send));
    const expected = { code: 'FAILED_PRECONDITION', message: /changed while it was read/ };
    await assert.rejects(client.enqueue('q', 't', 1, { files: { path } }), expected);
    assert.equal(log.at(-1), 'abort');
  }
});

test('a failed upload runs the finally block of its generator', async () => {
  const { client } = setUp(() => Promise.reject(new PenstockError('RESOURCE_EXHAUSTED', 'the disk is full')));
  let closed = false;
  async function* rows(): AsyncIterable<Uint8Array> {
    try {
      yield large;
    } finally {
      closed = true;
    }
  }
  await assert.rejects(client.enqueue('q', 't', 1, { files: { a: rows() } }), /disk is full/);
  await setImmediate();
  assert.ok(closed);
});

test('enqueueAllIn reads the files of each task before it takes the next', async (t) => {
  const { client, queue, log } = setUp();
  const path = join(temporaryDirectory(t), 'reused');
  function* tasks(priority: number): Iterable<NewTask> {
    for (const text of ['a', 'b']) {
      writeFileSync(path, text);
      yield { queue: 'q', type: 't', files: { path } };
    }
    yield { queue: 'q', type: 't', priority };
  }
  await assert.rejects(
    client.enqueueAllIn(() => undefined, tasks(10)),
    { field: 'tasks[2].priority' },
  );
  assert.deepEqual([log, queue.enqueued()], [['upload', 'upload', 'abort', 'abort'], []]);
  await client.enqueueAllIn(() => undefined, tasks(1));
  assert.deepEqual(
    queue.enqueued().map(({ files }) => files!['path']?.data.toString()),
    ['a', 'b', undefined],
  );
});

test('middleware runs before the upload, and the payload is copied', async () => {
  const { client, queue } = setUp((_, request, send) => (assert.equal(request.queue, 'other'), send()));
  client.use((tasks, next) => next(tasks.map((task) => ({ ...task, queue: 'other', files: { a: Buffer.of(7) } }))));
  const payload = Buffer.of(1);
  const enqueued = client.enqueue('q', 't', payload);
  payload.fill(2);
  await enqueued;
  const task = queue.assertEnqueued('t', Buffer.of(1));
  assert.deepEqual(task.files!['a']!.data, Buffer.of(7));
});

test('a download writes to a path or a stream, which stays open', async (t) => {
  const { client } = setUp();
  const task = await client.enqueue('q', 't', 1, { files: { a: large } });
  const directory = temporaryDirectory(t);
  assert.equal((await task.download('a', join(directory, 'out'), input)).size, large.length);
  assert.ok(large.equals(readFileSync(join(directory, 'out'))));
  await assert.rejects(task.download('a', directory, input), /not a regular file/);
  const chunks: Buffer[] = [];
  const node = new Writable({ write: (chunk, _, done) => done(void chunks.push(chunk)) });
  const web = new WritableStream({ write: (chunk) => void chunks.push(chunk) });
  for (const stream of [node, web]) await task.download('a', stream, input);
  assert.ok(Buffer.concat([large, large]).equals(Buffer.concat(chunks)));
  assert.deepEqual([node.writable, node.eventNames(), web.locked], [true, [], false]);
  const failing = new Writable({ write: (_, __, done) => done(new Error('broken pipe')) });
  await assert.rejects(task.download('a', failing, input), /broken pipe/);
});

test('a download follows a symbolic link, keeps the permissions, and names a missing directory', async (t) => {
  const task = await setUp().client.enqueue('q', 't', 1, { files: { a: Buffer.from('new') } });
  const directory = temporaryDirectory(t);
  const [link, target] = [join(directory, 'link'), join(directory, 'target')];
  writeFileSync(target, 'old', { mode: 0o600 });
  await symlink(target, link);
  await task.download('a', link, input);
  assert.ok((await lstat(link)).isSymbolicLink());
  assert.deepEqual([readFileSync(target, 'utf8'), (await stat(target)).mode & 0o777], ['new', 0o600]);
  await assert.rejects(task.download('a', join(directory, 'none', 'out'), input), /directory '.*none' does not exist/);
});

test('a destination that fails before the first response fails the download, and not the process', async (t) => {
  const closed = latch();
  const { client } = setUp((method, _, send) => (method === 'read' ? closed.then(send) : send()));
  const task = await client.enqueue('q', 't', 1, { files: { a: large } });
  const destination = createWriteStream(join(temporaryDirectory(t), 'none', 'out')).on('close', closed.open);
  await assert.rejects(task.download('a', destination, input), { code: 'ENOENT' });
});

for (const [problem, corrupt] of Object.entries({
  checksum: (data: Buffer) => data.fill(0, 0, 1),
  size: (data: Buffer) => data.subarray(1),
})) {
  test(`a download with the wrong ${problem} fails, and leaves the destination as it was`, async (t) => {
    const { client } = setUp(async (method, { offset }, send) => {
      const response = (await send()) as ReadFileResponse;
      return method === 'read' && offset === mebibyte ? { ...response, data: corrupt(response.data) } : response;
    });
    const task = await client.enqueue('q', 't', 1, { files: { a: large } });
    const directory = temporaryDirectory(t);
    writeFileSync(join(directory, 'out'), 'before');
    await assert.rejects(task.download('a', join(directory, 'out'), input), {
      code: 'DATA_LOSS',
      message: RegExp(problem),
    });
    assert.deepEqual([readdirSync(directory), readFileSync(join(directory, 'out'), 'utf8')], [['out'], 'before']);
  });
}

test('an opened file reads only a few parts ahead of its consumer', async () => {
  const { client, log } = setUp();
  const task = await client.enqueue('q', 't', 1, { files: { a: Buffer.alloc(12 * mebibyte) } });
  log.length = 0;
  const content = await task.openFile('a', input);
  content.read(0);
  await setImmediate();
  assert.deepEqual([log.length, content.file.size], [4, 12 * mebibyte]);
  content.destroy();
});
