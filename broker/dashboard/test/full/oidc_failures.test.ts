// Sign-ins through a provider that must fail, and what the user is told.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { until } from '../support/broker';
import { checkView, startBroker } from '../support/browser';
import {
  addRule,
  clientSecret,
  cookieOf,
  failToSignIn,
  logIn,
  seeError,
  signIn,
  signOut,
  startWithProvider,
  startWithTab,
  statusWith,
} from '../support/provider';

test('an outage, a denial and a wrong client secret are explained, and tokens still work', async (t) => {
  const { provider, broker, secretFile, tab } = await startWithTab(t);
  await tab.button('Sign in with Acme').click();
  await tab.button('Deny').click();
  await seeError(tab, 'Acme did not sign you in (access_denied: not assigned to <b>this</b> app)');

  writeFileSync(secretFile, 'outdated');
  await failToSignIn(tab, 'ann', /check client_id and client_secret_file.*invalid_client/);
  writeFileSync(secretFile, clientSecret);

  provider.onResponse = (path) => (provider.down ||= path.startsWith('/auth/'));
  await failToSignIn(tab, 'ann', /cannot reach Acme/);
  await tab.page.reload();
  await tab.button('Sign in with Acme').click();
  await seeError(tab, 'cannot reach Acme');
  await tab.button('Use a token').click();
  await checkView(tab, 'oidc-down');
  await tab.signIn(broker.token('root'));
  await signOut(tab);

  provider.onResponse = undefined;
  provider.down = false;
  await signIn(tab, 'ann');
});

test("a provider's response works once, and only for the attempt that requested it", async (t) => {
  const { provider, broker, tab } = await startWithTab(t);
  await tab.page.route('**/oidc-finish', (route) => route.abort());
  const [request] = await Promise.all([tab.page.waitForRequest('**/oidc-finish'), logIn(tab, 'ann')]);
  const valid = request.postDataJSON() as Record<string, string>;
  const post = async (path: string, changes: object) =>
    (await fetch(broker.url + path, { method: 'POST', body: JSON.stringify({ ...valid, ...changes }) })).text();

  const stranger = await provider.openTab(t, broker.url);
  await stranger.page.goto(`${broker.url}oidc/callback/corp?code=${valid.code}&state=${valid.state}`);
  await seeError(stranger, 'not started in this tab');
  assert.equal(stranger.page.url(), `${broker.url}#/sign-in`);

  const { url, secret } = JSON.parse(await post('oidc-start', {})) as { url: string; secret: string };
  for (const [changes, error] of [
    [{ secret }, /not started in this tab/],
    [{ state: [1] }, /not started in this tab/],
    [{ dashboardUrl: `${broker.url}other/` }, /not started in this tab/],
    [{ dashboardUrl: provider.url }, /does not match the request's host/],
    [{ iss: broker.url }, /another issuer/],
    [{ provider: 'other' }, /not configured/],
    [{ code: 'x'.repeat(20_000) }, /at most 16 KiB/],
    // Only PKCE protects against this one.
    [{ secret, state: new URL(url).searchParams.get('state') }, /rejected the authorization code/],
  ] as const) {
    assert.match(await post('oidc-finish', changes), error);
  }
  assert.equal(await post('oidc-finish', {}), '');
  assert.match(await post('oidc-finish', {}), /rejected the authorization code/);
});

test('invalid ID tokens and user information are rejected', async (t) => {
  const { provider, tab } = await startWithTab(t);
  let earlier = '';
  const part = (token: unknown, index: number) => String(token).split('.')[index];
  const unsigned = Buffer.from('{"alg":"none"}').toString('base64url');
  const cases: [string, (body: Record<string, unknown>) => object, RegExp][] = [
    ['/me', () => ({ sub: 'bob' }), /different users/],
    ['/me', () => ({ email_verified: false }), /email_verified/],
    ['/me', () => ({ email: undefined }), /user_claim/],
    ['/me', () => ({ groups: undefined }), /no groups in the claim 'groups'/],
    ['/me', () => ({ groups: undefined, _claim_names: { groups: 'src1' } }), /overage claim.*app roles/],
    ['/token', () => ({ id_token: earlier }), /nonce/],
    ['/token', (body) => ({ id_token: String(body.id_token).replace(/[^.]+$/, part(earlier, 2)!) }), /signature/],
    ['/token', (body) => ({ id_token: `${unsigned}.${part(body.id_token, 1)}.` }), /algorithm|malformed/],
    ['/token', () => ({ access_token: 'two\r\nlines' }), /malformed access token/],
    ['/token', () => ({ access_token: 'unknown' }), /UserInfo endpoint.*HTTP 401/],
  ];
  for (const [endpoint, change, error] of cases) {
    provider.onResponse = (path, body) => {
      if (path === '/token') earlier ||= String(body.id_token);
      if (path === endpoint) Object.assign(body, change(body));
    };
    await failToSignIn(tab, 'ann', error);
  }
});

test('a failed UserInfo request costs only the groups, and never hides an unverified address', async (t) => {
  const { provider, broker, tab } = await startWithTab(t, '', { conformIdTokenClaims: false });
  provider.users.ann = provider.users.bob = {};
  provider.users.eve = { email_verified: undefined };
  provider.users.zoe = { email_verified: false };
  addRule(
    broker,
    ['ann', 'eve', 'zoe'].map((user) => `oidc:corp:${user}@example.com`),
    'read',
  );
  const outage = Object.assign(new Error('down'), { status: 503, expose: true });
  const failures: [typeof provider.onResponse, string][] = [
    [(path, body) => path === '/token' && (body.access_token = 'unknown'), 'UserInfo endpoint.*HTTP 401'],
    [(path) => path === '/me' && Promise.reject(outage), 'cannot reach Acme.*HTTP 503'],
  ];
  for (const [failure, cause] of failures) {
    provider.onResponse = failure;
    for (const [user, problem] of [
      ['bob', "No access rule.*lacks the claim 'groups'"],
      ['eve', "lacks the claim 'email_verified'"],
      ['zoe', 'has not verified this email address'],
    ] as const) {
      await failToSignIn(tab, user, new RegExp(`${problem}.*${cause}`));
    }
    await signIn(tab, 'ann');
    assert.equal(await statusWith(await cookieOf(tab), broker.url), 200);
    await signOut(tab);
  }
});

test('a provider that hangs blocks neither other calls nor a shutdown', async (t) => {
  const { provider, broker } = await startWithProvider(t, ['--shutdown-grace', '0s']);
  provider.onResponse = () => new Promise(() => undefined);
  const body = JSON.stringify({ provider: 'corp', dashboardUrl: broker.url });
  const responses: string[] = [];
  const start = async () =>
    responses.push(await (await fetch(`${broker.url}oidc-start`, { method: 'POST', body })).text());
  const all = Promise.allSettled(Array.from({ length: 60 }, start));
  await until('the limit', () => responses.some((text) => text.includes('too many sign-ins')));
  await broker.enqueue({ queue: 'q', type: 't' });
  broker.process.kill('SIGTERM');
  assert.deepEqual(await once(broker.process, 'exit'), [0, null]);
  await all;
});

test('a broker without an access file has no providers', async (t) => {
  const { url } = await startBroker(t);
  assert.deepEqual(await (await fetch(`${url}session`)).json(), { signedIn: false });
  assert.equal((await fetch(`${url}oidc-start`, { method: 'POST', body: '{"provider": "corp"}' })).status, 404);
  assert.equal((await fetch(`${url}oidc-finish`)).status, 405);
});
