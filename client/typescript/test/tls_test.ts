// A broker with TLS that asks for certificates.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client, Worker, type ClientOptions } from '../src/index';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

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
  worker.handle('a', (_, { step }) => step.run('also a step', () => 'safe')).start();
  assert.equal(await (await client.enqueue('mail', 'a')).result(), 'safe');
  await worker.stop();
});

test('what is wrong with the certificates is told', async () => {
  const failFast = true;
  await using plain = new Client({ endpoint: broker.endpoint, failFast });
  await assert.rejects(plain.get('a'), { code: 'UNAVAILABLE', message: /whether it requires TLS/ });
  await using stranger = new Client({ endpoint: broker.endpoint, tls: {}, failFast });
  await assert.rejects(stranger.get('a'), {
    code: 'UNAVAILABLE',
    message: /certificate verification failed: .*\(check tls\.ca or PENSTOCK_TLS_CA\)/,
  });
});

/** Creates a client while the variables are set. */
function clientWith(variables: Record<string, string>, options: ClientOptions = {}): Client {
  const original = process.env;
  process.env = { ...original, ...variables };
  try {
    return new Client({ endpoint: broker.endpoint, ...options });
  } finally {
    process.env = original;
  }
}

const identity = { PENSTOCK_TLS_CERT: file('client.pem'), PENSTOCK_TLS_KEY: file('client.key') };

test('the variables configure TLS, with the system roots by default', async () => {
  for (const name of ['PENSTOCK_TLS_CA', 'SSL_CERT_FILE', 'NODE_EXTRA_CA_CERTS']) {
    await using client = clientWith({ ...identity, [name]: file('broker.pem') }, { failFast: true });
    await client.enqueue('q', 't');
  }
});

test('invalid variables are errors, unless code or PENSTOCK_TLS=0 overrides them', () => {
  const missing = { PENSTOCK_TLS_CA: file('missing') };
  assert.throws(() => clientWith(missing), /PENSTOCK_TLS_CA: cannot read/);
  assert.throws(() => clientWith({ PENSTOCK_TLS: 'yes' }), { field: 'PENSTOCK_TLS' });
  assert.throws(() => clientWith({ ...identity, PENSTOCK_TLS_KEY: '' }), { field: 'PENSTOCK_TLS_KEY' });
  assert.throws(() => clientWith({}, { tls: { ca: 'ca.pem' } }), /use tls.caFile/);
  assert.doesNotThrow(() => [
    clientWith(missing, { tls: {} }),
    clientWith(missing, { tls: false }),
    clientWith({ ...missing, PENSTOCK_TLS: '0' }),
  ]);
});

test('a half-renewed certificate fails calls only until its key follows', async () => {
  const tls = { caFile: file('broker.pem'), certFile: file('client.pem'), keyFile: file('renewed.key') };
  copyFileSync(file('broker.key'), tls.keyFile);
  await using client = new Client({ endpoint: broker.endpoint, tls });
  await assert.rejects(client.enqueue('q', 't', 1, { timeout: 200 }), /key values mismatch/);
  copyFileSync(file('client.key'), tls.keyFile);
  await client.enqueue('q', 't');
});
