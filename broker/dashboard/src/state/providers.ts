// Sign-in through an OpenID Connect provider. broker/web/sso/provider_sign_in.h describes the steps.
import { baseUrl, postJson, send } from '../api/connect';
import { signInPrompt } from './preferences';
import { href, route, type Params } from './route';
import { checkSessionCookie } from './session';

export interface Provider {
  name: string;
  label: string;
}

// In sessionStorage, so that only the tab that started an attempt can finish it.
const attemptKey = 'penstock.sign-in';

export async function listProviders(signal: AbortSignal): Promise<Provider[]> {
  return ((await (await send('session', { signal })).json()) as { providers?: Provider[] }).providers ?? [];
}

/** The page to show after signing in. It is always a fragment, so it cannot lead to another site. */
export function requestedPage(): string {
  const { page, params } = route.value;
  const address = page === 'sign-in' ? params.next : location.hash;
  return address?.startsWith('#/') ? address : href('');
}

export async function startSignIn(provider: string): Promise<void> {
  const response = await postJson('oidc-start', { provider, dashboardUrl: baseUrl(), prompt: signInPrompt.value });
  const { url, secret } = (await response.json()) as { url: string; secret: string };
  sessionStorage.setItem(attemptKey, JSON.stringify({ secret, next: requestedPage() }));
  location.assign(url);
}

export async function finishSignIn(response: Params): Promise<void> {
  const { secret, next } = JSON.parse(sessionStorage.getItem(attemptKey) ?? '{}') as Params;
  sessionStorage.removeItem(attemptKey);
  // Removes the code from the address bar.
  location.replace(href('sign-in', '', { next }));
  // If this account is rejected, the next attempt lets the user choose another.
  signInPrompt.set('login');
  await postJson('oidc-finish', { ...response, secret, dashboardUrl: baseUrl() });
  signInPrompt.set('');
  await checkSessionCookie();
}
