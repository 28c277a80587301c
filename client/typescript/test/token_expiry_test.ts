// The broker ends a worker's stream when its JWT expires.
import assert from 'node:assert/strict';
import { generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Worker } from '../src/index';
import { TestBroker } from '../src/testing';
import { until } from './worker_setup';

async function startIssuer(t: TestContext): Promise<{ url: string; issue: (seconds: number) => string }> {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const keys = [{ ...publicKey.export({ format: 'jwk' }), kid: 'a' }];
  const server = createServer((request, response) =>
    response.end(JSON.stringify(request.url === '/keys' ? { keys } : { issuer: url, jwks_uri: `${url}/keys` })),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const url: string = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const issue = (seconds: number): string => {
    const claims = { iss: url, aud: 'penstock', sub: 'ann', exp: Math.ceil(Date.now() / 1000) + seconds };
    const signed = [{ alg: 'ES256', kid: 'a' }, claims]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.');
    const signature = sign('sha256', Buffer.from(signed), { key: privateKey, dsaEncoding: 'ieee-p1363' });
    return `${signed}.${signature.toString('base64url')}`;
  };
  return { url, issue };
}

test('the expiry of a token is no warning, but a restart of the broker is', async (t) => {
  const { url, issue } = await startIssuer(t);
  const folder = mkdtempSync(join(tmpdir(), 'penstock-expiry-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const accessFile = join(folder, 'access.json');
  const rules = [{ who: ['oidc:corp:ann'], queues: ['mail'], rights: ['all'] }];
  writeFileSync(accessFile, JSON.stringify({ rules, issuers: [{ name: 'corp', url, audiences: ['penstock'] }] }));
  await using broker = await TestBroker.start({ options: ['--access.file', accessFile] });
  const lines: string[] = [];
  const log = (level: string) => (_: unknown, message: string) => void lines.push(`${level}: ${message}`);
  const logger = { info: log('info'), warn: log('warn'), error: log('error') };
  const connections = (): number[] => [...lines.keys()].filter((at) => lines[at]!.includes('connected to'));
  const token = (): string => issue(connections().length === 0 ? 4 : 3600);
  await using worker = new Worker({ endpoint: broker.endpoint, queues: ['mail'], token, logger });
  worker.handle('greet', String).start();
  await until(() => connections().length === 2);
  const [first, second] = connections();
  assert.deepEqual(lines.slice(first! + 1, second), ['info: the token has expired; reconnecting']);
  await broker.stop();
  assert.match(await until(() => lines[second! + 1]), /^warn: /);
});
