// The sessions of a provider's users: behind a proxy, in a cluster, and when settings change.
import assert from 'node:assert/strict';
import { createHash, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../support/broker';
import { checkView } from '../support/browser';
import { Cluster } from '../support/cluster';
import { prepareNginx } from '../support/nginx';
import {
  addRule,
  cookieOf,
  editAccessFile,
  failToSignIn,
  IdentityProvider,
  seeError,
  seeUser,
  signIn,
  signOut,
  startWithProvider,
  startWithTab,
  statusWith,
} from '../support/provider';

const untilStatus = (status: number, ...call: Parameters<typeof statusWith>) =>
  until(`HTTP ${status}`, async () => (await statusWith(...call)) === status);

test('a user with 1,000 groups signs in behind nginx, which strips a prefix', async (t) => {
  const nginx = await prepareNginx(t);
  const url = `${nginx.url}ops/jobs/`;
  const { provider, broker } = await startWithProvider(t);
  // The groups are in the ID token.
  provider.register([url], {}, { conformIdTokenClaims: false });
  const groups = Array.from({ length: 1000 }, () => randomUUID());
  const principals = groups.map((group) => `group:corp:${group}`);
  const user = 'alexandra.featherstonehaugh-smith';
  provider.users[user] = { groups };
  await nginx.start(`location /ops/jobs/ { proxy_pass ${broker.url}; proxy_set_header Host $http_host; }`);
  const tab = await provider.openTab(t, url, 'workers');
  await failToSignIn(tab, user, /and 995 more/);
  addRule(broker, principals.slice(-100), 'read');
  await signIn(tab, user);
  assert.equal(tab.page.url(), `${url}#/workers`);
  assert.deepEqual(await tab.page.context().cookies(`${nginx.url}ops/other/`), []);
  await checkView(tab, 'oidc-long-name');
  await signOut(tab);
  addRule(broker, principals, 'read');
  await failToSignIn(tab, user, /through fewer groups/);
});

test('web.url is the only place to sign in, and an anonymous visitor keeps the page', async (t) => {
  const nginx = await prepareNginx(t);
  const url = `${nginx.url}oidc/`;
  const configuration = { clientAuthMethods: ['client_secret_post' as const] };
  const { provider, broker } = await startWithProvider(t, ['--web.url', url], configuration);
  provider.register([url], { token_endpoint_auth_method: 'client_secret_post' }, configuration);
  await nginx.start(`location /oidc/ { proxy_pass ${new URL(broker.url).origin}; }`);
  const direct = await provider.openTab(t, broker.url);
  await direct.button('Sign in with Acme').click();
  await seeError(direct, `Open ${url} (web.url)`);

  addRule(broker, ['anonymous'], 'read');
  await untilStatus(200, '', broker.url);
  const tab = await provider.openTab(t, url, 'schedules');
  await tab.link('Sign in').click();
  await signIn(tab, 'ann');
  assert.equal(tab.page.url(), `${url}#/schedules`);
  await signOut(tab);
  await tab.open(`sign-in?next=${provider.url}`);
  await signIn(tab, 'ann');
  assert.equal(tab.page.url(), `${url}#/`);
});

test('a session follows the access file, survives key rotation, and expires', async (t) => {
  const { provider, broker, tab } = await startWithTab(t, 'queues');
  await broker.enqueue({ queue: 'q', type: 't' });
  await signIn(tab, 'ann');
  const pause = [await cookieOf(tab), broker.url, 'PauseQueue', { name: 'q' }] as const;
  editAccessFile(broker, 'group:corp:sre', 'ann@example.com');
  await untilStatus(403, ...pause);
  addRule(broker, ['group:corp:staff'], 'operate');
  await untilStatus(200, ...pause);
  for (const [from, to] of [
    ['"client_id":"penstock"', '"client_id":"other"'],
    ['"user_claim":"email"', '"user_claim":"sub"'],
  ] as const) {
    editAccessFile(broker, from, to);
    await untilStatus(401, ...pause);
    editAccessFile(broker, to, from);
    await untilStatus(200, ...pause);
  }

  editAccessFile(broker, '"label"', '"session_lifetime":"1s","label"');
  await untilStatus(401, ...pause);
  await tab.see('Your session has ended');
  await checkView(tab, 'oidc-expired');
  await tab.page.context().clearCookies({ name: /^penstock_/ });
  editAccessFile(broker, '"1s"', '"1h"');
  await untilStatus(200, ...pause);
  // The provider's own session needs no second login.
  await tab.button('Sign in with Acme').click();
  await seeUser(tab, 'ann');
  assert.equal(tab.page.url(), `${broker.url}#/queues`);
  const [cookie] = await tab.page.context().cookies(broker.url);
  assert.equal(Math.round((cookie!.expires - Date.now() / 1000) / 1800), 2);

  provider.register([broker.url]);
  await signOut(tab);
  await signIn(tab, 'ann');
  assert.equal(await statusWith(...pause), 200);

  await broker.kill();
  editAccessFile(broker, '"1h"', '"13h"');
  await assert.rejects(broker.start(), /session_lifetime must be a duration from 1s to 12h/);
});

test('a pasted JWT signs in only while its audience is accepted', async (t) => {
  const { provider, broker, tab } = await startWithTab(t, '', { conformIdTokenClaims: false });
  provider.users.ann = { groups: [...Array.from({ length: 200 }, () => randomUUID()), 'sre'] };
  let token = '';
  provider.onResponse = (path, body) => path === '/token' && (token = String(body.id_token));
  await signIn(tab, 'ann');
  await signOut(tab);
  await tab.button('Use a token').click();
  await tab.page.getByLabel('Token').fill(token);
  await tab.button('Sign in').click();
  await seeError(tab, 'audience');
  editAccessFile(broker, '"sign_in"', '"audiences":["penstock"],"sign_in"');
  await tab.signIn(token);
  const cookie = await cookieOf(tab);
  assert.equal(await statusWith(cookie, broker.url), 200);
  editAccessFile(broker, '["penstock"]', '["other"]');
  await untilStatus(401, cookie, broker.url);
});

test('a public client signs in through a round-robin load balancer, across a failover', async (t) => {
  const nginx = await prepareNginx(t);
  const provider = await new IdentityProvider().listen(t);
  provider.register([nginx.url], { token_endpoint_auth_method: 'none' });
  // Nearly the most that a session holds and a follower forwards.
  provider.users.ann = { groups: [...Array.from({ length: 400 }, (_, at) => `engineering-team-${at}`), 'sre'] };
  const cluster = new Cluster(t);
  const file = join(cluster.directory, 'access.yaml');
  const token = randomUUID();
  const rules = [{ who: ['root', 'group:corp:sre'], queues: ['*'], rights: ['all'] }];
  const tokens = [
    { who: 'root', sha256: createHash('sha256').update(token).digest('hex'), ends: '2999-01-01T00:00:00Z' },
  ];
  writeFileSync(file, JSON.stringify({ issuers: [provider.issuer()], rules, tokens }), { mode: 0o600 });
  const variables = { PENSTOCK_ACCESS__FILE: file, PENSTOCK_TOKEN: token, PENSTOCK_WEB__URL: nginx.url };
  const rows = [...cluster.start([], variables).matchAll(/^(\w) +(\w+) .*127\.0\.0\.1:(\d+)/gm)];
  const brokers = rows.map(([, name, role, port]) => ({ name: name!, role, host: `127.0.0.1:${Number(port) + 3}` }));
  assert.equal(brokers.length, 3);
  const servers = brokers.map(({ host }) => `server ${host};`).join(' ');
  await nginx.start('location / { proxy_pass http://brokers; }', `upstream brokers { ${servers} }`);

  const tab = await provider.openTab(t, nginx.url);
  await signIn(tab, 'ann');
  const revoked = await cookieOf(tab);
  for (const { host } of brokers) await untilStatus(200, revoked, `http://${host}/`);
  await signOut(tab);

  const survivors = brokers.filter(({ role }) => role !== 'leads').map(({ host }) => `http://${host}/`);
  await signIn(tab, 'ann', () => cluster.run(['kill', brokers.find(({ role }) => role === 'leads')!.name], variables));
  for (const url of survivors) {
    await untilStatus(200, await cookieOf(tab), url);
    assert.equal(await statusWith(revoked, url), 401);
  }
});
