// A channel behind a proxy, played by a plain HTTP/2 server.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import type { PenstockError } from '../src/errors';
import { encodeGetProtocolResponse } from '../src/gen/messages';
import { Channel } from '../src/rpc/channel';
import { toEndpoints } from '../src/rpc/endpoint';
import { messageWriter, sealMessage } from '../src/rpc/stream';

test('an error page is UNAVAILABLE, which opens a new connection and drains the old one', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const endpoints = toEndpoints(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  const channel = new Channel({ endpoints, tls: undefined, token: undefined, reconnect: { min: 1, max: 1 } });
  t.after(() => {
    channel.close();
    server.close();
  });
  const call = async (): Promise<{ stream: ServerHttp2Stream; ended: Promise<PenstockError | undefined> }> => {
    await channel.ready();
    const ended = new Promise<PenstockError | undefined>((end) =>
      channel.open('/x', { message: () => undefined, end }),
    );
    const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream];
    // Reading keeps the request open after the response has ended.
    return { stream: stream.resume(), ended };
  };

  const first = await call();
  first.stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
  const protocol = messageWriter();
  encodeGetProtocolResponse(protocol, { protocol: 2 });
  first.stream.on('wantTrailers', () => first.stream.sendTrailers({ 'grpc-status': 0 })).end(sealMessage(protocol));
  const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream];
  const inFlight = { stream: stream.resume(), ended: first.ended };
  const old = inFlight.stream.session!;
  const rejected = await call();
  rejected.stream.respond({ ':status': 502 });
  rejected.stream.end('<html>Bad Gateway</html>');
  assert.equal((await rejected.ended)?.code, 'UNAVAILABLE');
  assert.ok((await call()).stream.session !== old);

  const closed = once(old, 'close');
  inFlight.stream.respond({ 'grpc-status': '0' }, { endStream: true });
  assert.equal(await inFlight.ended, undefined);
  await closed;
});
