// The dashboard behind nginx.
import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { openTab, startBroker } from './support/browser';
import { prepareNginx } from './support/nginx';

const rules = ['{who: [ann], queues: ["*"], rights: [all]}'];
const httpCredentials = { username: 'ann', password: 'secret' };
const passwords = 'ann:{PLAIN}secret\n';

test('a token signs in behind a proxy that needs Authorization and replaces it', async (t) => {
  const nginx = await prepareNginx(t);
  const name = 'prod "<b>" & co';
  const broker = await startBroker(t, {
    rules,
    options: ['--web.environment', name, '--web.environment-color', 'red'],
  });
  writeFileSync(join(nginx.directory, 'htpasswd'), passwords);
  await nginx.start(`location /tasks/ {
    auth_basic ops; auth_basic_user_file htpasswd; proxy_pass ${broker.url};
    proxy_set_header Host $http_host; proxy_set_header Authorization "Bearer eyJ.of.proxy";
  }`);
  const tab = await openTab(t, `${nginx.url}tasks/`, { httpCredentials });
  const statuses: number[] = [];
  tab.page.on('response', (response) => statuses.push(response.status()));
  await tab.open('workers');
  await tab.see(name);
  await tab.isUsable();
  await tab.signIn(broker.token('ann'));
  await tab.page.getByRole('button', { name: 'Sign out' }).click();
  await tab.see('Sign in to Penstock');
  assert.ok(!statuses.includes(401), "a 401 makes the browser ask for the proxy's password again");
});

test('single sign-on works as documented, and an expired proxy session is reported', async (t) => {
  const nginx = await prepareNginx(t);
  const url = `${nginx.url}jobs/`;
  const options = ['--web.url', url, '--web.trusted-proxies', '127.0.0.1', '--web.user-header', 'X-Forwarded-User'];
  const broker = await startBroker(t, { rules, options });
  writeFileSync(join(nginx.directory, 'htpasswd'), passwords);
  const manual = readFileSync('../../docs/operations/load-balancers.md', 'utf8');
  const [location] = /location [^}]*auth_basic[^}]*\}/.exec(manual)!;
  const expiries = { redirect: '302 http://127.0.0.1:1/login', denied: `401 '{"code":401}'`, form: '200 "<form>"' };
  const switches = Object.entries(expiries).map(
    ([file, how]) => `if (-f ${nginx.directory}/${file}) { return ${how}; }`,
  );
  await nginx.start(`default_type text/html; ${switches.join(' ')}
    ${location.replace('127.0.0.1:7423', new URL(broker.url).host).replace('/etc/nginx/', '')}`);
  const tab = await openTab(t, url, { httpCredentials, extraHTTPHeaders: { 'X-Forwarded-User': 'root' } });
  await tab.open('workers');
  for (const file of Object.keys(expiries)) {
    await tab.see(/^ann$/);
    assert.equal(await tab.page.getByRole('button', { name: 'Sign out' }).count(), 0);
    writeFileSync(join(nginx.directory, file), '');
    await tab.setHidden(false);
    await tab.see('Proxy session expired');
    // A hidden page does not recover by itself.
    await tab.setHidden(true);
    rmSync(join(nginx.directory, file));
    await Promise.all([tab.page.waitForEvent('load'), tab.button('Reload').click()]);
  }
});

test('the page says what to change behind a misconfigured proxy', async (t) => {
  const nginx = await prepareNginx(t);
  const plain = await startBroker(t, { rules });
  const secure = await startBroker(t, { rules, options: ['--web.url', 'https://127.0.0.1/secure/'] });
  await nginx.start(`
    location /bare/ { proxy_pass ${plain.url}; }
    location /cookieless/ { proxy_pass ${plain.url}; proxy_set_header Host $http_host; proxy_set_header Cookie ""; }
    location /secure/ { proxy_pass ${secure.url}; proxy_set_header Host $http_host; }`);
  const bare = await openTab(t, `${nginx.url}bare/`);
  await bare.open('');
  await bare.see(`--web.url ${nginx.url}bare/`);
  await bare.isUsable();
  for (const [path, broker, advice] of [
    ['cookieless/', plain, 'forwards the Cookie'],
    ['secure/', secure, 'open https://127.0.0.1/secure/'],
  ] as const) {
    const tab = await openTab(t, nginx.url + path);
    await tab.open('');
    await tab.page.getByLabel('Token').fill(broker.token('ann'));
    await tab.button('Sign in').click();
    await tab.see(advice, tab.page.getByRole('alert'));
  }
});
