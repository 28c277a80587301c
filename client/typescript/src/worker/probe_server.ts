// Serves the health probes and metrics on the session's thread, so that a busy handler does not fail them.
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { MessagePort } from 'node:worker_threads';
import type { WorkerHealth } from './health';
import { metricsContentType } from './metrics';

export interface ProbeOptions {
  address: { host: string; port: number };
  main: MessagePort;
}

export interface ProbeData {
  health: WorkerHealth;
  metrics: string;
}

export type FromProbes =
  { kind: 'listening'; host: string; port: number } | { kind: 'error'; error: Error } | { kind: 'read' };

/** The main thread counts as busy if it does not respond within this time. */
const busyAfter = 250;

/** A restart does not help while the broker is down, so only readiness depends on the connection. */
const probes = new Map<string, (health: WorkerHealth) => boolean>([
  ['/healthz', ({ state }) => state !== 'failed'],
  ['/readyz', ({ state, connected }) => state === 'running' && connected],
]);

/** `whileBusy` returns nothing if no attempt explains a blocked event loop. The probe then keeps waiting. */
export function serveProbes({ address, main }: ProbeOptions, whileBusy: () => WorkerHealth | undefined): void {
  const tell = (message: FromProbes): void => main.postMessage(message);
  const waiting = new Map<ServerResponse, string>();
  let asked = false;
  const respond = (response: ServerResponse, path: string, { health, metrics }: ProbeData): void => {
    if (!waiting.delete(response)) return;
    if (path === '/metrics') return void response.writeHead(200, { 'content-type': metricsContentType }).end(metrics);
    response
      .writeHead(probes.get(path)!(health) ? 200 : 503, { 'content-type': 'application/json' })
      .end(JSON.stringify(health));
  };
  main.on('message', (data: ProbeData) => {
    asked = false;
    for (const [response, path] of waiting) respond(response, path, data);
  });
  const server = createServer((request, response) => {
    const path = request.url!.split('?')[0]!;
    if (path !== '/metrics' && !probes.has(path))
      return void response.writeHead(404).end('use /healthz, /readyz or /metrics\n');
    waiting.set(response, path);
    if (!asked) tell({ kind: 'read' });
    asked = true;
    const timer = setInterval(() => {
      const health = probes.has(path) && whileBusy();
      if (health) respond(response, path, { health, metrics: '' });
    }, busyAfter);
    response.on('close', () => {
      clearInterval(timer);
      waiting.delete(response);
    });
  });
  server.on('error', (error) => tell({ kind: 'error', error }));
  server.listen(address, () =>
    tell({ kind: 'listening', host: address.host, port: (server.address() as AddressInfo).port }),
  );
}
