import { once } from 'node:events';
import type { MessagePort } from 'node:worker_threads';
import type { Logger } from './logger';
import type { FromProbes, ProbeData } from './probe_server';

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

/**
 * Supplies the probe server at the other end of `port`. Resolves once it listens.
 * @internal
 */
export async function supplyProbes(port: MessagePort, read: () => ProbeData, logger: Logger): Promise<void> {
  const first = once(port, 'message') as Promise<[FromProbes]>;
  let listening = false;
  port.on('message', (message: FromProbes) => {
    if (message.kind === 'read') port.postMessage(read());
    else if (message.kind === 'listening') {
      const { host, port } = message;
      listening = true;
      logger.info({ host, port }, `serving /healthz, /readyz and /metrics on ${host}:${port}`);
    } else if (listening) logger.error({ err: message.error }, 'the health probe failed');
  });
  const [message] = await first;
  if (message.kind === 'error') throw message.error;
}
