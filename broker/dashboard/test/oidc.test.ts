// Sign-in through an OpenID Connect provider. full/oidc_*.test.ts cover failures, proxies and clusters.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkView } from './support/browser';
import { cookieOf, failToSignIn, logIn, signIn, signOut, startWithTab, statusWith } from './support/provider';

test('a member of a group signs in through the provider, returns to the page, and signs out', async (t) => {
  const { provider, broker, tab } = await startWithTab(t, 'audit?who=oidc%3Acorp%3Aann%40example.com');
  const requested = tab.page.url();
  await failToSignIn(tab, 'bob', /No access rule applies to oidc:corp:bob@example.com.*Your groups are staff/);
  await checkView(tab, 'oidc-no-rule');

  await signIn(tab, 'ann');
  assert.equal(tab.page.url(), requested);
  await tab.see('oidc:corp:ann@example.com', tab.row('SignIn'));
  await checkView(tab, 'oidc-signed-in');
  assert.deepEqual(await tab.page.evaluate(() => [document.cookie, sessionStorage.length]), ['', 0]);

  const revoked = await cookieOf(tab);
  await signOut(tab);
  assert.equal(await statusWith(revoked, broker.url), 401);
  // The provider still has a session, but asks again.
  await logIn(tab, 'ann');
  await tab.see('oidc:corp:ann@example.com', tab.row('SignOut'));

  const kept = await cookieOf(tab);
  await tab.page.close();
  provider.down = true;
  await broker.kill();
  await broker.start();
  assert.deepEqual([await statusWith(kept, broker.url), await statusWith(revoked, broker.url)], [200, 401]);
});
