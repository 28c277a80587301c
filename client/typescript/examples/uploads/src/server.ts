import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import express from 'express';
import { findUpload, pool, saveUpload } from './database.js';
import { client, enqueueImport, unlessNotFound } from './outbox.js';
import { reviewKey, reviewUpload } from './tasks.js';

const app = express();
const progressStreams = new Set<AbortController>();

app.param('id', (_request, response, next, id: string) => {
  if (/^[\w-]{1,64}$/.test(id)) next();
  else response.status(400).json({ error: 'the id must have 1 to 64 letters, digits, hyphens or underscores' });
});

// The caller chooses the id, so a retried request stores nothing twice.
app.put('/uploads/:id', express.text({ type: 'text/csv', limit: '10mb' }), async (request, response) => {
  const content: unknown = request.body;
  if (typeof content !== 'string' || content.includes('\0'))
    return response.status(415).json({ error: 'send a text/csv body' });
  const upload = await saveUpload(request.params.id, content);
  if (upload === undefined) return response.status(409).json({ error: 'this id already has different content' });
  try {
    if (upload.taskId === null) await enqueueImport(upload.id, '2s');
  } catch (error) {
    console.error(`upload ${upload.id} is stored, and the worker will enqueue it: ${String(error)}`);
  }
  return response.status(202).json({ id: upload.id });
});

app.get('/uploads/:id', async (request, response) => {
  const upload = await findUpload(request.params.id);
  return upload === undefined ? response.sendStatus(404) : response.json(upload);
});

app.post('/uploads/:id/approval', async (request, response) => {
  const review = { queue: reviewUpload.queue, uniqueKey: reviewKey(request.params.id) };
  const taskId = await client.signal(review, 'approved').catch(unlessNotFound);
  if (taskId === undefined) return response.status(409).json({ error: 'this upload is not waiting for an approval' });
  return response.sendStatus(202);
});

// Server-sent events. The last event has the upload's state; while that is 'pending', the browser reconnects.
app.get('/uploads/:id/progress', async (request, response) => {
  const stream = new AbortController();
  progressStreams.add(stream);
  response.on('close', () => {
    progressStreams.delete(stream);
    stream.abort();
  });
  const upload = await findUpload(request.params.id);
  if (upload === undefined) return response.sendStatus(404);
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store', connection: 'close' });
  const send = (event: string, data: unknown): boolean =>
    response.write(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
  try {
    if (upload.state === 'pending' && upload.taskId !== null) {
      for await (const { progress } of client.watch(upload.taskId, { signal: stream.signal })) {
        send('progress', { percent: progress?.percent ?? 0, text: progress?.text ?? 'waiting' });
      }
    }
  } catch (error) {
    if (!stream.signal.aborted) unlessNotFound(error);
  }
  send('state', await findUpload(upload.id));
  return response.end();
});

const server = app.listen(Number(process.env.PORT ?? 3000), process.env.HOST ?? '127.0.0.1');
await once(server, 'listening');
const stopSignal = Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT')]);
console.log(`listening on port ${(server.address() as AddressInfo).port}`);

await stopSignal;
for (const stream of progressStreams) stream.abort();
await promisify(server.close.bind(server))();
await Promise.all([client.close(), pool.end()]);
