// A broker with TLS that asks for certificates.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Client, Worker } from '../src/index';
import { TestBroker } from '../src/testing';

const folder = mkdtempSync(join(tmpdir(), 'penstock-tls-'));
const file = (name: string): string => join(folder, name);
let broker: TestBroker;

function certify(name: string): void {
  const subject = ['-subj', `/CN=${name}`, '-addext', 'subjectAltName=IP:127.0.0.1'];
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-keyout', file(`${name}.key`)];
  execFileSync('openssl', ['req', '-x509', '-days', '2', ...key, '-out', file(`${name}.pem`), ...subject], {
    stdio: 'ignore',
  });
}

before(async () => {
  certify('broker');
  certify('client');
  const options = [
    '--tls.cert',
    file('broker.pem'),
    '--tls.key',
    file('broker.key'),
    '--tls.client-ca',
    file('client.pem'),
  ];
  broker = await TestBroker.start({ options });
});
after(async () => {
  await broker.close();
  rmSync(folder, { recursive: true });
});

test('client and worker show their certificate, and check that of the broker', async () => {
  const tls = {
    ca: readFileSync(file('broker.pem')),
    cert: readFileSync(file('client.pem')),
    key: readFileSync(file('client.key')),
  };
  await using client = new Client({ endpoint: broker.endpoint, tls });
  const worker = new Worker({ endpoint: broker.endpoint, tls, queues: ['mail'] });
  worker.handle('a', () => 'safe').start();
  assert.equal(await (await client.enqueue('mail', 'a')).result(), 'safe');
  await worker.stop();
});

test('what is wrong with the certificates is told', async () => {
  const failFast = true;
  await using plain = new Client({ endpoint: broker.endpoint, failFast });
  await assert.rejects(plain.get('a'), { code: 'UNAVAILABLE', message: /does it ask for TLS/ });
  await using stranger = new Client({ endpoint: broker.endpoint, tls: {}, failFast });
  await assert.rejects(stranger.get('a'), {
    code: 'UNAVAILABLE',
    message: /its certificate is refused: .*\(the option tls\.ca, or PENSTOCK_TLS_CA\)/,
  });
});
