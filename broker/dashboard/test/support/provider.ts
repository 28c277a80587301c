// A real OpenID Connect provider. It has its own IP address, so the browser treats it as another site.
import assert from 'node:assert/strict';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import Provider, { type ClientMetadata, type Configuration } from 'oidc-provider';
import { Broker } from './broker';
import { openTab, type Tab } from './browser';

export const clientSecret = 'a secret+with:reserved%characters';
const loginPage = `<!doctype html><main><form><input name="user" aria-label="User">
  <button>Log in</button><button name="deny">Deny</button></form></main>`;

type Json = Record<string, unknown>;

export class IdentityProvider {
  url = '';
  /** Claims by user name, besides sub and email. */
  readonly users: Record<string, Json> = { ann: { groups: ['sre', 'staff'] }, bob: { groups: ['staff'] } };
  /** Can read, change or delay the JSON response of an endpoint. */
  onResponse?: (path: string, body: Json) => unknown;
  down = false;
  private readonly server = createServer();

  async listen(t: TestContext): Promise<this> {
    await once(this.server.listen(0, '127.0.0.2'), 'listening');
    t.after(() => this.server.close().closeAllConnections());
    this.url = `http://127.0.0.2:${(this.server.address() as AddressInfo).port}`;
    this.register([]);
    return this;
  }

  /** The entry for the access file. */
  issuer(signIn: Json = {}): Json {
    const client = { client_id: 'penstock', label: 'Acme', scopes: ['email', 'groups'], ...signIn };
    return { name: 'corp', url: this.url, user_claim: 'email', sign_in: client };
  }

  /** Registers the dashboards as a client. Each call also replaces the signing key and ends the sessions. */
  register(dashboards: string[], client: Partial<ClientMetadata> = {}, configuration: Configuration = {}): void {
    const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });
    const redirects = dashboards.map((url) => `${url}oidc/callback/corp`);
    const provider = new Provider(this.url, {
      clients: [{ client_id: 'penstock', client_secret: clientSecret, redirect_uris: redirects, ...client }],
      jwks: { keys: [{ ...key, kid: randomUUID() }] },
      claims: { email: ['email', 'email_verified'], groups: ['groups'] },
      pkce: { required: () => true },
      features: { devInteractions: { enabled: false } },
      ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
      findAccount: (_, sub) => ({
        accountId: sub,
        claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true, ...this.users[sub] }),
      }),
      ...configuration,
    });
    provider.use(async (context, next) => {
      await next();
      await this.onResponse?.(context.path, context.body as Json);
    });
    const serve = provider.callback();
    this.server.removeAllListeners('request').on('request', (request, response) => {
      if (this.down) request.socket.destroy();
      else if (request.url!.startsWith('/interaction/')) void this.interact(provider, request, response);
      else void serve(request, response);
    });
  }

  private async interact(provider: Provider, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const form = new URL(request.url!, this.url).searchParams;
    const accountId = form.get('user');
    if (form.has('deny')) {
      const denial = { error: 'access_denied', error_description: 'not assigned to <b>this</b> app' };
      return provider.interactionFinished(request, response, denial);
    }
    if (!accountId) return void response.setHeader('Content-Type', 'text/html').end(loginPage);
    const grant = new provider.Grant({ accountId, clientId: 'penstock' });
    grant.addOIDCScope('openid email groups');
    const result = { login: { accountId }, consent: { grantId: await grant.save() } };
    return provider.interactionFinished(request, response, result);
  }

  async openTab(t: TestContext, base: string, address = ''): Promise<Tab> {
    const tab = await openTab(t, base);
    tab.allowed.push(`${this.url}/`, `${base}oidc`);
    await tab.open(address);
    return tab;
  }
}

/** Starts a provider, and a broker on which the group sre may do everything. */
export async function startWithProvider(t: TestContext, options: string[] = [], configuration: Configuration = {}) {
  const provider = await new IdentityProvider().listen(t);
  provider.register([], {}, configuration);
  const broker = new Broker({ options, rules: [] });
  t.after(() => broker.close());
  const secretFile = join(broker.folder, 'secret');
  writeFileSync(secretFile, `${clientSecret}\n`);
  const issuer = provider.issuer({ client_secret_file: secretFile });
  appendFileSync(broker.accessFile, `issuers: [${JSON.stringify(issuer)}]\n`);
  addRule(broker, ['group:corp:sre'], 'all');
  await broker.start();
  provider.register([broker.url], {}, configuration);
  return { provider, broker, secretFile };
}

/** Also opens a tab, which shows the sign-in page in place of `address`. */
export async function startWithTab(t: TestContext, address = '', configuration: Configuration = {}) {
  const started = await startWithProvider(t, [], configuration);
  return { ...started, tab: await started.provider.openTab(t, started.broker.url, address) };
}

export function editAccessFile({ accessFile }: Broker, from: string | RegExp, to: string): void {
  writeFileSync(`${accessFile}.new`, readFileSync(accessFile, 'utf8').replace(from, to), { mode: 0o600 });
  renameSync(`${accessFile}.new`, accessFile);
}

export function addRule(broker: Broker, who: string[], right: string): void {
  editAccessFile(broker, 'rules:\n', `rules:\n  - ${JSON.stringify({ who, queues: ['*'], rights: [right] })}\n`);
}

/** Starts on the sign-in page. `meanwhile` runs while the provider shows its login page. */
export async function logIn(tab: Tab, user: string, meanwhile?: () => unknown): Promise<void> {
  await tab.button('Sign in with Acme').click();
  await tab.page.getByLabel('User').fill(user);
  await meanwhile?.();
  await tab.button('Log in').click();
}

export const seeUser = (tab: Tab, user: string) => tab.see(`${user}@example.com`, tab.page.locator('.caller'));
export const seeError = (tab: Tab, text: string | RegExp) => tab.see(text, tab.page.getByRole('alert'));

export async function signIn(tab: Tab, user: string, meanwhile?: () => unknown): Promise<void> {
  await logIn(tab, user, meanwhile);
  await seeUser(tab, user);
}

export async function failToSignIn(tab: Tab, user: string, error: RegExp): Promise<void> {
  await logIn(tab, user);
  assert.match(await tab.page.getByRole('alert').innerText(), error);
  assert.equal(await cookieOf(tab), '');
}

export async function signOut(tab: Tab): Promise<void> {
  await Promise.all([tab.page.waitForEvent('load'), tab.page.getByRole('button', { name: 'Sign out' }).click()]);
}

/** The tab's session, as a Cookie header. */
export async function cookieOf(tab: Tab): Promise<string> {
  const cookies = (await tab.page.context().cookies()).filter(({ name }) => name.startsWith('penstock_'));
  return cookies.map(({ name, value }) => `${name}=${value}`).join('; ');
}

/** The HTTP status of a call with this cookie. */
export async function statusWith(cookie: string, url: string, method = 'ListQueues', request = {}): Promise<number> {
  const response = await fetch(`${url}penstock.v1.AdminService/${method}`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', Connection: 'close', Cookie: cookie },
    body: JSON.stringify(request),
  });
  await response.arrayBuffer();
  return response.status;
}
