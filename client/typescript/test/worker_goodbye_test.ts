// A disconnected worker keeps its tasks, and ends its session when it stops.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { createServer as createTcpServer, type AddressInfo, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { workerServiceWork } from '../src/gen/messages';
import { Lifecycle } from '../src/worker/lifecycle';
import type { CoreOptions } from '../src/worker/protocol';
import { broker, client, latch, makeWorker, until, useBroker } from './worker_setup';

// Only a goodbye ends a session.
useBroker('--sessions.grace=5m', '--sessions.lease-default=5m');

const ignore = (): void => undefined;

/** A worker behind a proxy. */
async function setUp(t: TestContext) {
  const upstream = connect(`http://${broker.endpoint}`);
  const sockets: Socket[] = [];
  const proxy = {
    streams: 0,
    /** Delays the responses on the work stream with this number. */
    hold: (_number: number): Promise<void> | undefined => undefined,
    /** Discards the responses of the current work stream. */
    mute: ignore,
    /** Breaks the current work stream instead of forwarding the next request. */
    cutAtRequest: ignore,
    cut: () => sockets.splice(0).forEach((socket) => socket.destroy()),
    refusals: 0,
  };
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    const call = upstream.request(headers).on('error', ignore);
    stream.on('error', ignore).on('close', () => call.close());
    stream.pipe(call);
    let held: Promise<void> | undefined;
    if (headers[':path'] === workerServiceWork.path) {
      held = proxy.hold(++proxy.streams);
      proxy.mute = () => void call.unpipe(stream);
      proxy.cutAtRequest = () => void stream.unpipe(call).once('data', proxy.cut).resume();
    }
    const trailers = latch<IncomingHttpHeaders>();
    call.on('trailers', trailers.open).on('response', async (response) => {
      await held;
      if (stream.destroyed) return;
      stream.respond(response, { waitForTrailers: !('grpc-status' in response) });
      call.pipe(stream.on('wantTrailers', async () => stream.sendTrailers(await trailers)));
    });
  });
  const front = createTcpServer((socket) => {
    sockets.push(socket.on('error', ignore));
    if (proxy.refusals-- > 0) socket.destroy();
    else server.emit('connection', socket);
  });
  await once(front.listen(0, '127.0.0.1'), 'listening');
  const made = makeWorker(t, { endpoint: `127.0.0.1:${(front.address() as AddressInfo).port}`, drainGrace: '1h' });
  t.after(() => {
    front.close();
    proxy.cut();
    upstream.destroy();
  });
  const hasSession = async () =>
    JSON.stringify(await client.call('AdminService.ListWorkers')).includes(`"${made.queue}"`);
  return { ...made, proxy, hasSession };
}

/** Makes the worker's pauses between connection attempts outlast the test. */
function lengthenBackoff(t: TestContext): void {
  const prototype = Lifecycle.prototype as unknown as { coreOptions: () => CoreOptions };
  const { coreOptions } = prototype;
  t.mock.method(prototype, 'coreOptions', function (this: Lifecycle) {
    return { ...coreOptions.call(this), reconnect: { min: 2e9, max: 2e9 } };
  });
}

const stateOf = async ({ id }: { id: string }) => (await client.get(id)).state;

for (const [number, name] of [
  [1, 'its first stream'],
  [2, 'the stream that follows its schedules'],
] as const) {
  test(`a worker says goodbye if it stops before the welcome on ${name}`, async (t) => {
    const { worker, proxy, hasSession } = await setUp(t);
    const welcome = latch();
    proxy.hold = (each) => (each === number ? welcome : undefined);
    worker.handle('a', String, { periodic: { interval: '1h' } }).start();
    await until(async () => proxy.streams === number && (await hasSession()));
    const stopped = worker.stop();
    assert.ok(await hasSession());
    welcome.open();
    await stopped;
    assert.equal(await hasSession(), false);
  });
}

test('a worker that stops in a backoff returns the task that was lost with its stream', async (t) => {
  lengthenBackoff(t);
  const { worker, queue, proxy } = await setUp(t);
  worker.handle('a', String).start();
  await until(() => worker.health.connected);
  proxy.mute();
  const task = await client.enqueue(queue, 'a');
  await until(async () => (await stateOf(task)) === 'running');
  proxy.cut();
  await until(() => !worker.health.connected);
  await worker.stop();
  assert.equal(await stateOf(task), 'available');
});

test('the backoff is short while a worker holds a task, also if its next connection fails', async (t) => {
  lengthenBackoff(t);
  const { worker, queue, proxy } = await setUp(t);
  const [started, release] = [latch(), latch()];
  worker.handle('a', () => (started.open(), release)).start();
  const task = await client.enqueue(queue, 'a', 1, { maxAttempts: 1 });
  await started;
  proxy.refusals = 1;
  proxy.cut();
  await until(() => proxy.refusals <= 0).finally(release.open);
  await until(async () => (await stateOf(task)) === 'completed');
});

test('a worker that stops while it is disconnected reports its outcomes, also if its next connection fails', async (t) => {
  lengthenBackoff(t);
  const { worker, queue, proxy, hasSession } = await setUp(t);
  const [started, release] = [latch(), latch()];
  worker.handle('a', () => (started.open(), release)).start();
  const task = await client.enqueue(queue, 'a', 1, { maxAttempts: 1 });
  await started;
  proxy.refusals = 1;
  proxy.cut();
  await until(() => !worker.health.connected);
  release.open();
  await worker.stop();
  assert.deepEqual([await stateOf(task), await hasSession()], ['completed', false]);
});

test('a worker repeats a goodbye that was lost with its stream', async (t) => {
  const { worker, queue, proxy, hasSession } = await setUp(t);
  worker.handle('a', String).start();
  await until(() => worker.health.connected);
  // A delivery shows that the request for tasks has passed the proxy.
  proxy.mute();
  const task = await client.enqueue(queue, 'a');
  await until(async () => (await stateOf(task)) === 'running');
  proxy.cutAtRequest();
  await worker.stop();
  assert.equal(await hasSession(), false);
});
