// Follows docs/operations/keycloak.md with a real Keycloak. tests/features/oidc/keycloak_test installs it and runs this.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { bin, type Broker, environment, until } from '../support/broker';
import { openTab, startBroker, type Tab } from '../support/browser';
import { addRule, editAccessFile } from '../support/provider';

const password = 'test-password';
const serviceTokenSeconds = 15;

/** Runs a script in the broker's directory, until it exits or the test ends. */
function shell(t: TestContext, broker: Broker, script: string, variables = {}) {
  const env = {
    ...environment,
    PATH: `${bin}:${process.env.KEYCLOAK_HOME}/bin:${environment.PATH}`,
    PENSTOCK_ENDPOINT: broker.endpoint,
    KC_CLI_PASSWORD: password,
    KC_OPTS: `-Duser.home=${broker.folder} -XX:TieredStopAtLevel=1`,
    ...variables,
  };
  // Bash may read ~/.bashrc if its input is a socket, as Node's pipes are. That file can change PATH.
  const options = ['--norc', '-eo', 'pipefail', '-c', script];
  const child = spawn('bash', options, { cwd: broker.folder, env, detached: true });
  child.stdin.end();
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
  let running = true;
  const closed = once(child, 'close').finally(() => (running = false));
  const kill = () => running && process.kill(-child.pid!, 'SIGKILL');
  process.on('exit', kill);
  t.after(() => Promise.all([kill(), closed]));
  return {
    output: () => output,
    /** Has no time limit, because Keycloak needs minutes to start on a busy machine. */
    async prints(pattern: RegExp): Promise<RegExpExecArray> {
      while (!pattern.test(output)) {
        assert.ok(running, output);
        await setTimeout(100);
      }
      return pattern.exec(output)!;
    },
    async succeeds(): Promise<string> {
      assert.deepEqual(await closed, [0, null], output);
      return output;
    },
  };
}

async function startKeycloak(t: TestContext, broker: Broker): Promise<string> {
  const options = '--optimized --cache=local --http-enabled=true --hostname-strict=false';
  const server = shell(t, broker, `exec kc.sh start ${options} --http-host=127.0.0.2 --http-port=0`, {
    JAVA_OPTS_APPEND: '-XX:TieredStopAtLevel=1',
    KC_BOOTSTRAP_ADMIN_USERNAME: 'admin',
    KC_BOOTSTRAP_ADMIN_PASSWORD: password,
  });
  const url = (await server.prints(/Listening on: (http:\/\/127\.0\.0\.2:\d+)/))[1]!;
  await server.prints(/Created temporary admin user/);
  await until('the master realm', async () => (await fetch(`${url}/realms/master`)).ok);
  return url;
}

async function tokenOf(url: string, realm: string, form: Record<string, string>): Promise<string> {
  const endpoint = `${url}/realms/${realm}/protocol/openid-connect/token`;
  const text = await (await fetch(endpoint, { method: 'POST', body: new URLSearchParams(form) })).text();
  return (JSON.parse(text) as { access_token?: string }).access_token ?? assert.fail(text);
}

async function administer(url: string, method: string, path: string, body?: object): Promise<string> {
  const form = { grant_type: 'password', client_id: 'admin-cli', username: 'admin', password };
  const headers = { Authorization: `Bearer ${await tokenOf(url, 'master', form)}`, 'Content-Type': 'application/json' };
  const response = await fetch(`${url}/admin/realms${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, text);
  return text;
}

/** The realm that the guide starts with. */
function createRealm(url: string): Promise<string> {
  const user = (username: string, groups: string[]) => ({
    username,
    groups,
    enabled: true,
    email: `${username}@example.com`,
    firstName: username,
    lastName: 'Example',
    credentials: [{ type: 'password', value: password }],
  });
  return administer(url, 'POST', '', {
    realm: 'acme',
    enabled: true,
    accessTokenLifespan: serviceTokenSeconds,
    groups: [{ name: 'sre' }],
    users: [user('ann', ['/sre']), user('bob', [])],
  });
}

function codeBlocksOfGuide(url: string, broker: Broker) {
  const guide = readFileSync('../../docs/operations/keycloak.md', 'utf8')
    .replaceAll('https://login.example.com', url)
    .replaceAll('https://jobs.example.com/', broker.url)
    .replaceAll('/etc/penstock', broker.folder);
  const blocks = [...guide.matchAll(/^```\w+\n(.*?)^```/gms)].map((match) => match[1]!);
  assert.equal(blocks.length, 6);
  const next = () => blocks.shift()!;
  return { setup: next(), access: next(), loginScript: next(), login: next(), service: next(), startService: next() };
}

async function enterPassword({ page }: Tab, user: string): Promise<void> {
  await page.locator('#username').fill(user);
  await page.locator('#password').fill(password);
  await page.locator('#kc-login').click();
}

test('the Keycloak recipe', async (t) => {
  const broker = await startBroker(t, { rules: [] });
  const url = await startKeycloak(t, broker);
  await createRealm(url);
  const guide = codeBlocksOfGuide(url, broker);
  await shell(t, broker, guide.setup).succeeds();
  editAccessFile(broker, 'rules:\n', guide.access);
  await until('the issuer', async () => (await (await fetch(`${broker.url}session`)).text()).includes('Keycloak'));

  async function newTab(t: TestContext): Promise<Tab> {
    const tab = await openTab(t, broker.url);
    tab.allowed.push(`${url}/`, `${broker.url}oidc`);
    return tab;
  }

  async function signIn(t: TestContext, user: string): Promise<Tab> {
    const tab = await newTab(t);
    await tab.open('');
    await tab.button('Sign in with Keycloak').click();
    await enterPassword(tab, user);
    return tab;
  }

  await t.test('a member of the group signs in to the dashboard', async (t) => {
    const tab = await signIn(t, 'ann');
    await tab.see('ann', tab.page.locator('.caller'));
  });

  await t.test('a user without groups needs a rule, but no usable UserInfo', async (t) => {
    const refusal = async () => (await signIn(t, 'bob')).page.getByRole('alert').innerText();
    assert.match(await refusal(), /No access rule applies to oidc:keycloak:bob.*sent no groups/);
    const clients = await administer(url, 'GET', '/acme/clients?clientId=penstock-dashboard');
    const [{ id }] = JSON.parse(clients) as [{ id: string }];
    const attributes = { 'user.info.response.signature.alg': 'RS256' };
    await administer(url, 'PUT', `/acme/clients/${id}`, { attributes });
    assert.match(await refusal(), /No access rule.*UserInfo endpoint of Keycloak returned no JSON/);
    addRule(broker, ['oidc:keycloak:bob'], 'read');
    const admitted = await signIn(t, 'bob');
    await admitted.see('bob', admitted.page.locator('.caller'));
  });

  await t.test('the script gets a token for the CLI, unless the user declines', async (t) => {
    writeFileSync(join(broker.folder, 'login.sh'), guide.loginScript);
    async function logIn(script: string, answer: string) {
      const login = shell(t, broker, script);
      const tab = await newTab(t);
      await tab.page.goto((await login.prints(/Open (\S+)\n/))[1]!);
      await enterPassword(tab, 'ann');
      await tab.page.getByRole('button', { name: answer, exact: true }).click();
      return login.succeeds();
    }
    const output = await logIn(`${guide.login}echo "$PENSTOCK_TOKEN"`, 'Yes');
    assert.match(output, /oidc:keycloak:ann.*member of group:keycloak:\/sre\n/s);
    const claims = Buffer.from(output.split('.').at(-2)!, 'base64url').toString();
    const { iat, exp } = JSON.parse(claims) as { iat: number; exp: number };
    assert.equal(Math.round((exp - iat) / 60), 8 * 60);
    assert.match(await logIn('! bash login.sh', 'No'), /access_denied/);
  });

  await t.test('a service keeps working after its token has expired, without a warning', async (t) => {
    writeFileSync(join(broker.folder, 'billing.py'), guide.service);
    const service = shell(t, broker, guide.startService);
    t.after(() => t.diagnostic(service.output()));
    const charge = { queue: 'billing', type: 'billing.charge', payloadJson: { order: 1 } };
    await broker.reaches('completed', await broker.enqueue(charge));

    // This token is newer than the worker's, so the broker ends the wait no earlier than the worker's stream.
    const client_secret = readFileSync(join(broker.folder, 'billing.secret'), 'utf8').trim();
    const token = await tokenOf(url, 'acme', { grant_type: 'client_credentials', client_id: 'billing', client_secret });
    const call = async (method: string, request: object) => {
      const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
      const options = { method: 'POST', headers, body: JSON.stringify(request) };
      return (await fetch(`${broker.url}penstock.v1.TaskService/${method}`, options)).text();
    };
    const delayed = await call('Enqueue', { task: { ...charge, delay: '3600s' } });
    const { taskId } = (JSON.parse(delayed) as { result?: { taskId: string } }).result ?? assert.fail(delayed);
    assert.match(await call('WaitTask', { taskId, timeout: '60s' }), /the token has expired; reconnect/);
    assert.match(await call('Enqueue', { task: charge }), /token expired on/);

    await broker.reaches('completed', await broker.enqueue(charge));
    assert.doesNotMatch(service.output(), /warning|error|stopping/i);
  });
});
