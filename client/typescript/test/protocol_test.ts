// Refusal of outdated brokers. The shared rules are in tests/languages/cases/protocol.yaml.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { encodeEnqueueManyResponse, encodeGetProtocolResponse } from '../src/gen/messages';
import { Client } from '../src/index';
import { messageWriter, sealMessage } from '../src/rpc/stream';

const refusal = { code: 'FAILED_PRECONDITION', message: /has protocol 1, .* upgrade the broker first/ };

/** Reports `protocol`, or is unavailable without one. It answers all other calls like EnqueueMany. */
async function startBroker(t: TestContext, protocol: number | undefined) {
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers) => {
    const method = basename(headers[':path']!);
    broker.calls.push(method);
    const w = messageWriter();
    if (method === 'GetProtocol') encodeGetProtocolResponse(w, { protocol: broker.protocol });
    else encodeEnqueueManyResponse(w, { results: [{ taskId: '1' }] });
    const status = broker.protocol === undefined ? 14 : 0;
    stream.on('error', () => undefined).resume();
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status })).end(sealMessage(w));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  const broker = { protocol, calls: [] as string[], endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}` };
  return broker;
}

test('a lower protocol is refused until the broker is upgraded', async (t) => {
  const broker = await startBroker(t, 1);
  await using client = new Client({ endpoint: broker.endpoint });
  await assert.rejects(client.enqueue('q', 't'), refusal);
  await assert.rejects(client.queues.drain('q'), refusal);
  await assert.rejects(client.watch('id').next(), refusal);
  assert.deepEqual(broker.calls.splice(0), ['GetProtocol', 'GetProtocol', 'GetProtocol']);
  broker.protocol = 3;
  await Promise.all([client.queues.pause('q'), client.queues.resume('q')]);
  await client.queues.drain('q');
  assert.deepEqual(broker.calls, ['GetProtocol', 'PauseQueue', 'ResumeQueue', 'DrainQueue']);
});

test('spooled tasks wait for the upgrade', async (t) => {
  const broker = await startBroker(t, undefined);
  const spoolDir = await mkdtemp(join(tmpdir(), 'penstock-'));
  t.after(() => rm(spoolDir, { recursive: true }));
  await using client = new Client({ endpoint: broker.endpoint, spoolDir, failFast: true });
  assert.equal(await client.enqueueOrSpool({ queue: 'q', type: 't' }), undefined);
  broker.protocol = 1;
  await assert.rejects(client.flushSpool(), refusal);
  const { pending, failed } = await client.spoolStatus();
  assert.deepEqual([pending, failed], [1, 0]);
  broker.protocol = 2;
  assert.equal((await client.flushSpool()).failed, 0);
  assert.equal(broker.calls.filter((method) => method === 'EnqueueMany').length, 1);
});
