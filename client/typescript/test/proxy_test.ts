// A faulty HTTP/2 proxy, which later recovers and forwards to a real broker.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { constants, createServer, type ServerHttp2Stream } from 'node:http2';
import { connect, createServer as createTcpServer, type AddressInfo, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { describe, test, type TestContext } from 'node:test';
import { Client } from '../src/index';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

let broker: TestBroker;
before(async () => void (broker = await TestBroker.start()));
after(() => broker.close());

type Fault = (stream: ServerHttp2Stream) => void;
const grpc = { 'content-type': 'application/grpc' };
const ignore = (): void => undefined;

const page =
  (headers: object): Fault =>
  (stream) => {
    stream.respond({ 'content-type': 'text/html', ...headers });
    stream.end('<html>Bad Gateway</html>');
  };
const trailers =
  (headers: Record<string, string>): Fault =>
  (stream) => {
    stream.respond(grpc, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers(headers)).end();
  };

const faults: Record<string, Fault | undefined> = {
  'HTTP 502': page({ ':status': 502 }),
  'HTTP 200 with a page': page({ ':status': 200 }),
  'a gRPC status with a page': page({ ':status': 503, 'grpc-status': '14' }),
  'no trailers': (stream) => stream.respond(grpc, { endStream: true }),
  'OK trailers': trailers({ 'grpc-status': '0' }),
  'trailers without a status': trailers({ via: 'proxy' }),
  RST_STREAM: (stream) => stream.close(constants.NGHTTP2_INTERNAL_ERROR),
  'GOAWAY after the handshake': undefined,
};

async function startProxy(t: TestContext, fault: Fault | undefined) {
  const sockets: Socket[] = [];
  let healthy = false;
  let faults = 0;
  const faulty = createServer().on('stream', (stream: ServerHttp2Stream) => {
    faults++;
    stream.on('error', ignore).resume();
    fault?.(stream);
  });
  const front = createTcpServer((socket) => {
    sockets.push(socket.on('error', ignore));
    if (healthy)
      return void pipeline(socket, connect(Number(broker.endpoint.split(':')[1]), '127.0.0.1'), socket, ignore);
    if (fault !== undefined) return void faulty.emit('connection', socket);
    faults++;
    const [settings, goaway] = ['000000040000000000', '0000080700000000000000000000000000'];
    socket.resume().end(Buffer.from(settings + goaway, 'hex'));
  });
  await once(front.listen(0, '127.0.0.1'), 'listening');
  const client = new Client({ endpoint: `127.0.0.1:${(front.address() as AddressInfo).port}`, timeout: '2m' });
  const recover = (): void => {
    healthy = true;
    for (const socket of sockets) socket.destroy();
  };
  t.after(async () => {
    await client.close();
    front.close();
    recover();
  });
  return { client, recover, faults: () => faults };
}

describe('calls back off, and continue when the proxy recovers', { concurrency: true }, () => {
  for (const [name, fault] of Object.entries(faults)) {
    test(name, async (t) => {
      await using direct = new Client({ endpoint: broker.endpoint });
      const { id } = await direct.enqueue('q', 't');
      await direct.cancel(id);
      const { client, recover, faults } = await startProxy(t, fault);
      const calls = Promise.allSettled([
        client.enqueue('q', 't'),
        client.get(id),
        client.wait(id),
        client.watch(id).next(),
      ]);
      await assert.rejects(client.enqueue('q', 't', 1, { timeout: 1000 }), { code: 'DEADLINE_EXCEEDED' });
      // A slow machine only lowers the count.
      assert.ok(faults() < 60, `${faults()} attempts`);
      recover();
      assert.deepEqual(
        (await calls).filter(({ status }) => status === 'rejected'),
        [],
      );
    });
  }
});

test('HTTP statuses map to gRPC codes', async (t) => {
  const codes = { 400: 'INTERNAL', 401: 'UNAUTHENTICATED', 403: 'PERMISSION_DENIED', 404: 'UNIMPLEMENTED' };
  for (const [status, code] of Object.entries(codes)) {
    const { client } = await startProxy(t, page({ ':status': Number(status) }));
    await assert.rejects(client.get('a', { timeout: '30s' }), { code, message: new RegExp(`HTTP ${status}`) });
  }
});
