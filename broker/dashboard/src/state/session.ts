// Who the reader is. The token goes to the broker once, which keeps it in a cookie that scripts cannot read.
import { asCallError, call, send } from '../api/connect';
import type { GetCallerResponse } from '../gen/api';
import { allows, type Right } from '../rules/rights';
import { Loader, refusals } from './load';

/** The caller, or null for one who has to sign in. */
export const session = new Loader<GetCallerResponse | null>({
  load: ({ signal }) =>
    call('AccessService/GetCaller', {}, signal).catch((error: unknown) => {
      if (asCallError(error).code === 'unauthenticated') return null;
      throw error;
    }),
  // Rights change without a restart.
  every: 15_000,
});

refusals.subscribe(() => session.reload());

/** Whether the reader has a right for a queue; without one, for the whole broker. */
export const may = (right: Right, queue = '*'): boolean => allows(session.value.data?.rules ?? [], right, queue);

/** The same for what changes something, which a read-only port refuses. */
export const mayChange = (right: Right, queue?: string): boolean => !session.value.data?.readOnly && may(right, queue);

export const maySomewhere = (right: Right): boolean =>
  session.value.data?.rules?.some((rule) => rule.rights?.includes(right)) ?? false;

// After either of these the page is loaded anew, so that nothing of the reader before stays in it.
export const signIn = (token: string) =>
  send('session', { method: 'POST', headers: { Authorization: `Bearer ${token}` } });

export async function signOut(): Promise<void> {
  await send('session', { method: 'DELETE' });
  location.reload();
}
