import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Logger } from './logger';
import { metricsContentType } from './metrics';

export interface WorkerHealth {
  /** `failed` also applies while the worker drains because of an error. */
  state: 'created' | 'starting' | 'running' | 'draining' | 'stopped' | 'failed';
  /** The worker has a session with the broker. */
  connected: boolean;
  /** Running handlers, without stuck ones. Each task of a batch counts. */
  running: number;
  /** Handlers that still run although their run timeout has passed. */
  stuck: number;
}

/** A restart does not help while the broker is down, so only readiness depends on the connection. */
const probes = new Map<string, (health: WorkerHealth) => boolean>([
  ['/healthz', ({ state }) => state !== 'failed'],
  ['/readyz', ({ state, connected }) => state === 'running' && connected],
]);

/**
 * Serves the HTTP probes and metrics, and returns the function that stops serving them.
 * @internal
 */
export async function serveProbes(
  address: { host: string; port: number },
  read: () => WorkerHealth,
  metrics: () => string,
  logger: Logger,
): Promise<() => void> {
  const server = createServer((request, response) => {
    const path = request.url!.split('?')[0]!;
    if (path === '/metrics') return void response.writeHead(200, { 'content-type': metricsContentType }).end(metrics());
    const passes = probes.get(path);
    if (passes === undefined) return void response.writeHead(404).end('use /healthz, /readyz or /metrics\n');
    const health = read();
    response.writeHead(passes(health) ? 200 : 503, { 'content-type': 'application/json' }).end(JSON.stringify(health));
  });
  await once(server.listen(address), 'listening');
  server.on('error', (err) => logger.error({ err }, 'the health probe failed'));
  const { port } = server.address() as AddressInfo;
  logger.info({ host: address.host, port }, `serving /healthz, /readyz and /metrics on ${address.host}:${port}`);
  return () => server.close().closeAllConnections();
}
