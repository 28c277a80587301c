// Where tokens come from, and what is kept from whom. tests/languages/cases/access.yaml has the calls that are refused.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, test } from 'node:test';
import { inspect } from 'node:util';
import { Client, PenstockError, Worker } from '../src/index';
import { Channel } from '../src/rpc/channel';
import { toEndpoints } from '../src/rpc/endpoint';
import { NotLeader } from '../src/rpc/status';
import { findToken, protectToken, Token } from '../src/rpc/token';
import { TokenFunction } from '../src/rpc/token_function';
import { TestBroker } from '../src/testing';
import { forever, latch, until } from './worker_setup';

const folder = mkdtempSync(join(tmpdir(), 'penstock-access-'));
const tokenFile = join(folder, 'token');
const accessFile = join(folder, 'access.yaml');
const tokens = { ann: `pst_${'a'.repeat(43)}`, rita: `pst_${'r'.repeat(43)}` };

after(() => rmSync(folder, { recursive: true }));
afterEach(() => {
  delete process.env['PENSTOCK_TLS'];
  delete process.env['PENSTOCK_TOKEN'];
  delete process.env['PENSTOCK_TOKEN_FILE'];
});

/** Ann may do everything with the queue mail, and Rita may read it. Only those who are named have their token. */
function writeAccess(...holders: (keyof typeof tokens)[]): void {
  const access = {
    rules: [
      { who: ['ann'], queues: ['mail'], rights: ['all'] },
      { who: ['rita'], queues: ['mail'], rights: ['read'] },
    ],
    tokens: holders.map((who) => {
      return { who, sha256: createHash('sha256').update(tokens[who]).digest('hex'), ends: '2099-01-01T00:00:00Z' };
    }),
  };
  writeFileSync(`${accessFile}.new`, JSON.stringify(access));
  renameSync(`${accessFile}.new`, accessFile);
}

function guardedBroker(): Promise<TestBroker> {
  writeAccess('ann', 'rita');
  return TestBroker.start({ options: ['--access.file', accessFile] });
}

const shownInFull = (value: unknown): string => inspect(value, { depth: Infinity, maxStringLength: Infinity });

/** A start that is refused, with an error that does not show a secret. */
function assertRefused(start: () => unknown, words: string, secret: string): void {
  assert.throws(start, (error) => {
    assert.ok(error instanceof PenstockError);
    assert.equal(error.code, 'INVALID_ARGUMENT');
    assert.ok(error.message.includes(words), error.message);
    return !shownInFull(error).includes(secret);
  });
}

test('options come before the file variable, and that before the token variable', () => {
  writeFileSync(tokenFile, 'of-file');
  Object.assign(process.env, { PENSTOCK_TOKEN: '', PENSTOCK_TOKEN_FILE: '' });
  assert.equal(findToken({}), undefined);
  process.env['PENSTOCK_TOKEN'] = ' of-variable\n';
  assert.equal(findToken({})?.token, 'of-variable');
  process.env['PENSTOCK_TOKEN_FILE'] = tokenFile;
  assert.equal(findToken({})?.token, 'of-file');
  assert.equal(findToken({ token: 'of-option' })?.token, 'of-option');
});

test('a file may be written as Windows does', () => {
  writeFileSync(tokenFile, `\uFEFF ${tokens.ann}\r\n\r\n`);
  assert.equal(findToken({ tokenFile })?.token, tokens.ann);
});

test('a file that holds no token is named, and its content is not', () => {
  const secret = 'very-secret';
  const contents = ['', ' \n', `${secret} a`, `${secret}\na`, `${secret}\xff`, secret.repeat(1304), '\xff\xfea\0'];
  for (const content of contents) {
    writeFileSync(tokenFile, content, 'latin1');
    assertRefused(() => new Client({ tokenFile }), tokenFile, secret);
  }
});

test('a token in the wrong place is not shown', () => {
  assertRefused(() => new Worker({ queues: ['mail'], token: `Bearer ${tokens.ann}` }), 'token: must be', tokens.ann);
  process.env['PENSTOCK_TOKEN_FILE'] = tokens.ann;
  assertRefused(() => new Client(), 'PENSTOCK_TOKEN_FILE: expected a file path', tokens.ann);
});

test('a file is read again after a second, and the last token outlives it', () => {
  writeFileSync(tokenFile, 'first');
  const token = new Token(findToken({ tokenFile })!, 0);
  writeFileSync(tokenFile, 'second');
  assert.equal(token.current(0), 'first');
  assert.equal(token.current(1500), 'second');
  writeFileSync(tokenFile, 'third');
  assert.equal(token.fresh(1500), 'third');
  writeFileSync(tokenFile, '');
  assert.equal(token.fresh(1500), 'third');
  rmSync(tokenFile);
  assert.equal(token.fresh(1500), 'third');
});

test('a result that is withheld is an error, and tokens are not shown', async () => {
  await using broker = await guardedBroker();
  const { endpoint } = broker;
  process.env['PENSTOCK_TOKEN'] = tokens.ann;
  await using ann = new Client({ endpoint });
  await using worker = new Worker({ endpoint, queues: ['mail'], token: tokens.ann });
  worker.handle('greet', () => 'hello').start();
  const { id } = await ann.enqueue('mail', 'greet');
  assert.equal(await ann.result(id), 'hello');
  await using rita = new Client({ endpoint, token: tokens.rita });
  const task = await rita.get(id);
  assert.equal({ ...task }.withheld, true);
  assert.throws(() => task.result, { code: 'PERMISSION_DENIED', message: /read-payloads/ });
  assert.doesNotMatch(shownInFull([ann, rita, worker, task]), /pst_/);
});

test('a broker for tests does not mind the token of its user', async () => {
  process.env['PENSTOCK_TOKEN'] = tokens.ann;
  await using broker = await TestBroker.start();
  await using client = new Client({ endpoint: broker.endpoint });
  await client.enqueue('mail', 'greet');
  await broker.advance('1s');
});

test('a link to a result holds as long as was asked for', async () => {
  await using broker = await TestBroker.start({ options: ['--web.address', '127.0.0.1:0'] });
  await using client = new Client({ endpoint: broker.endpoint });
  const { id } = await client.enqueue('mail', 'greet');
  const usual = await client.resultLink(id);
  const short = await client.resultLink(id, { lifetime: '1m' });
  assert.match(usual.url, /^http:\/\/127\.0\.0\.1:/);
  assert.ok(usual.expireTime.getTime() - short.expireTime.getTime() > 23 * 3_600_000);
});

test('a token leaves this machine only with TLS, or if plaintext is chosen', () => {
  // Clients connect at their first call, so none of these is contacted.
  const token = tokens.ann;
  for (const host of ['broker.invalid', 'localhost.invalid', '192.0.2.1', '[2001:db8::1]']) {
    assertRefused(() => new Client({ endpoint: `${host}:1`, token }), 'PENSTOCK_TLS=1', token);
    assertRefused(() => new Worker({ endpoint: `${host}:1`, token: () => token }), 'PENSTOCK_TLS=0', token);
  }
  assert.ok(new Client({ endpoint: 'localhost:1 127.8.0.1:1 [::1]:1 0.0.0.0:1 [::]:1', token }));
  for (const tls of [false, true]) assert.ok(new Client({ endpoint: 'broker.invalid:1', token, tls }));
  process.env['PENSTOCK_TLS'] = '0';
  assert.ok(new Client({ endpoint: 'broker.invalid:1', token }));
});

test('a leader on another machine gets no token in plaintext, so a follower forwards', async () => {
  const endpoints = toEndpoints('127.0.0.1:1');
  const token = new Token(protectToken(findToken({ token: tokens.ann }), endpoints, false)!);
  const channel = new Channel({ endpoints, tls: undefined, token, reconnect: { min: 1, max: 1 } });
  channel.moveOn(channel.route.turn, new NotLeader('not the leader', 'leader.invalid:1'));
  await assert.rejects(channel.ready(), /leader.invalid:1 in plaintext/);
  assert.deepEqual(
    [channel.route.turn.endpoint, channel.route.turn.forward],
    [endpoints[0], { 'penstock-forward': '1' }],
  );
  channel.close();
});

test('concurrent calls share one invocation of the token function', async () => {
  const value = latch<string>();
  let invocations = 0;
  const token = new Token(findToken({ token: () => (invocations++, value) })!);
  const renewals = [token.renew()!, token.renew()!];
  value.open(tokens.ann);
  await Promise.all(renewals);
  assert.deepEqual([invocations, token.current()], [1, tokens.ann]);
});

test('a JWT is reused, and renewed in the background after half of its lifetime', async () => {
  const jwt = (id: number): string => {
    const iat = 4e9 + id;
    return `e30.${Buffer.from(JSON.stringify({ iat, exp: iat + 300 })).toString('base64url')}.signature`;
  };
  let [now, invocations] = [0, 0];
  const failures: string[] = [];
  const token = new TokenFunction(
    () => (++invocations === 2 ? Promise.reject(new Error('offline')) : Promise.resolve(jwt(invocations))),
    { failed: (reason) => void failures.push(reason) },
    () => now,
  );
  await token.renew();
  for (const [seconds, expected, id] of [
    [149, 1, 1],
    [151, 2, 1],
    [200, 2, 1],
    [225, 3, 3],
  ] as const) {
    now = seconds * 1000;
    assert.equal(token.renew(), undefined);
    await new Promise(setImmediate);
    assert.deepEqual([invocations, token.token], [expected, jwt(id)]);
  }
  assert.deepEqual(failures, ['the token function failed: offline']);
  now += 291_000;
  assert.notEqual(token.renew(), undefined);
});

test('a token function that hangs or returns no token fails only the call', async () => {
  await using broker = await guardedBroker();
  const { endpoint } = broker;
  await using slow = new Client({ endpoint, token: forever, timeout: 200 });
  await using invalid = new Client({ endpoint, token: () => `Bearer ${tokens.ann}` });
  for (const [client, code] of [
    [slow, 'DEADLINE_EXCEEDED'],
    [invalid, 'UNAUTHENTICATED'],
  ] as const) {
    await assert.rejects(client.enqueue('mail', 'greet'), { code });
    await assert.rejects(client.queues.get('mail'), { code });
  }
});

test('the error of a token function fails the start of a worker, but not its reconnect', async () => {
  await using broker = await guardedBroker();
  let available = false;
  const token = (): Promise<string> =>
    available ? Promise.resolve(tokens.ann) : Promise.reject(new Error('vault is down'));
  const options = { endpoint: broker.endpoint, queues: ['mail'], token, log: () => undefined };
  await assert.rejects(new Worker(options).handle('greet', String).run(), {
    code: 'UNAUTHENTICATED',
    message: /vault is down/,
  });
  available = true;
  await using worker = new Worker(options);
  worker.handle('greet', (_, { step }) => step.run('a', () => 'hello')).start();
  await until(() => worker.health.connected);
  available = false;
  await broker.stop();
  await broker.restart();
  await using client = new Client({ endpoint: broker.endpoint, token: tokens.ann });
  assert.equal((await client.fetch({ queue: 'mail', type: 'greet' })).value, 'hello');
});
