// Who the reader is. The token goes to the broker once, which keeps it in a cookie that scripts cannot read.
import { asCallError, call, postJson, proxyRejected, send } from '../api/connect';
import type { GetCallerResponse } from '../gen/api';
import { allows, grants, type Right } from '../rules/rights';
import { Loader, refusals } from './load';
import { signInPrompt } from './preferences';
import { Store } from './store';

/** The caller, or null for one who has to sign in. */
export const session = new Loader<GetCallerResponse | null>({
  load: ({ signal }) =>
    call('AccessService/GetCaller', {}, signal).catch((error: unknown) => {
      const { needsSignIn, reason } = asCallError(error);
      if (needsSignIn && reason !== proxyRejected) return null;
      throw error;
    }),
  // Rights change without a restart.
  every: 15_000,
});

refusals.subscribe(() => {
  // The session's own failure counts as a refusal, too, and must not cause a loop.
  if (!session.value.error?.needsSignIn) session.reload();
});

/** Whether the reader has a right for a queue; without one, for the whole broker. */
export const may = (right: Right, queue = '*'): boolean => allows(session.value.data?.rules ?? [], right, queue);

/** The same for what changes something, which a read-only port refuses. */
export const mayChange = (right: Right, queue?: string): boolean => !session.value.data?.readOnly && may(right, queue);

export const maySomewhere = (right: Right): boolean =>
  session.value.data?.rules?.some((rule) => grants(rule, right)) ?? false;

/** False for a user who is identified by a proxy or a client certificate. */
export const canSignOut = (): boolean => session.value.data?.expireTime !== undefined;

let hadSession = false;
session.subscribe(() => (hadSession ||= canSignOut()));

/** Whether a session expired or was revoked while this page was open. */
export const hasSessionEnded = (): boolean => hadSession && !canSignOut();

/** Why the last sign-out was incomplete. The sign-in page shows it. */
export const signOutWarning = new Store<string | undefined>(undefined);

// The page is reloaded after signing in or out, so that it keeps no data of the previous user.
export async function signIn(token: string): Promise<void> {
  if (!/^[!-~]+$/.test(token)) throw new Error('Invalid token. Paste it without spaces or other text.');
  await postJson('session', { token });
  await checkSessionCookie();
}

export async function checkSessionCookie(): Promise<void> {
  const { signedIn } = (await (await send('session', {})).json()) as { signedIn: boolean };
  if (signedIn) return;
  throw new Error(
    'you were authenticated, but the session cookie did not reach the broker. Allow cookies for this site, use HTTPS, ' +
      'and check that the proxy forwards the Cookie and Set-Cookie headers',
  );
}

export async function signOut(): Promise<void> {
  if (session.value.data?.name?.startsWith('oidc:')) signInPrompt.set('login');
  await send('session', { method: 'DELETE' }).catch((error: unknown) => {
    const { reason, message } = asCallError(error);
    if (reason === 'REVOCATION_PENDING') signOutWarning.set(message);
    session.reload();
    throw error;
  });
  location.reload();
}
