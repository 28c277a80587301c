// Does what the conformance kit (tests/languages) says, with this library.
import { createInterface } from 'node:readline';
import { clientRequest } from './client_requests';
import { errorToKit, type Json } from './json';
import { workerRequest } from './worker_requests';

const send = (message: Json): void => {
  process.stdout.write(`${JSON.stringify(message)}\n`);
};

const input = createInterface({ input: process.stdin });
input.on('line', (line) => {
  const request = JSON.parse(line) as Json & { id: number };
  void (async () => {
    try {
      const ok = (await workerRequest(request, send)) ?? (await clientRequest(request, send));
      send({ id: request.id, ok });
    } catch (error) {
      send({ id: request.id, error: errorToKit(error) });
    }
  })();
});
input.on('close', () => process.exit(0));
