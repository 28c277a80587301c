import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { asCallError } from '../api/connect';
import { Copyable, Note } from '../parts/bits';
import { EnvironmentBadge } from '../parts/environment';
import { Loading } from '../parts/loading';
import { environment } from '../state/environment';
import { useLoad } from '../state/load';
import { finishSignIn, listProviders, requestedPage, startSignIn, type Provider } from '../state/providers';
import { route } from '../state/route';
import { hasSessionEnded, signIn, signOutWarning } from '../state/session';
import { useStore } from '../state/store';
import { sentence } from '../text/format';

function TokenForm({ primary, onToken }: { primary: boolean; onToken: (token: string) => void }) {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => input.current?.focus(), []);
  return (
    <form
      class="stack"
      onSubmit={(event) => {
        event.preventDefault();
        onToken(input.current?.value.trim() ?? '');
      }}
    >
      <div class="field">
        <label for="token">Token</label>
        <input id="token" ref={input} type="password" autocomplete="off" required />
      </div>
      <button class={primary ? 'main' : undefined}>Sign in</button>
      <div>
        <small>Ask your administrator for a token, or create one:</small>
        <Copyable text="penstock access token create NAME --file FILE" />
      </div>
    </form>
  );
}

function openRequestedPage(): void {
  history.replaceState(null, '', requestedPage());
  location.reload();
}

/** `optional`: the broker shows something without a token, too. */
export function SignIn({ optional }: { optional: boolean }) {
  const { page, params } = useStore(route);
  const response = page === 'sign-in' && params.provider ? params : undefined;
  const providers = useLoad<Provider[]>({ load: ({ signal }) => listProviders(signal), every: 15_000 }, []);
  const [busy, setBusy] = useState(false);
  const [failure, setFailure] = useState<string>();
  const [usesToken, setUsesToken] = useState(false);
  const warning = useStore(signOutWarning);

  const run = (step: () => Promise<void>) => {
    if (busy) return;
    setBusy(true);
    setFailure(undefined);
    step().catch((error: unknown) => {
      setFailure(sentence(asCallError(error).message));
      setBusy(false);
    });
  };
  // The user may cancel the navigation, or come back to a cached page.
  const start = (name: string) => run(() => startSignIn(name).then(() => setBusy(false)));
  const submitToken = (token: string) => run(() => signIn(token).then(openRequestedPage));

  useLayoutEffect(() => {
    document.title = ['Sign in', environment.name, 'Penstock'].filter(Boolean).join(' · ');
    if (response) run(() => finishSignIn(response).then(openRequestedPage));
  }, [response]);

  return (
    <main class="alone">
      <div class="card stack">
        <img src="icon.svg" alt="" width="40" height="40" />
        <h1>Sign in to Penstock</h1>
        <EnvironmentBadge />
        {warning && <Note tone="warn">{sentence(warning)}</Note>}
        {!warning && hasSessionEnded() && <Note tone="plain">Your session has ended. Sign in again to continue.</Note>}
        {failure && (
          <p class="note bad" role="alert">
            {failure}
          </p>
        )}
        <Loading of={providers}>
          {(list) => (
            <>
              {list.map(({ name, label }) => (
                <button key={name} type="button" class="main" aria-disabled={busy} onClick={() => start(name)}>
                  Sign in with {label}
                </button>
              ))}
              {usesToken || !list.length ? (
                <TokenForm primary={!list.length} onToken={submitToken} />
              ) : (
                <button type="button" onClick={() => setUsesToken(true)}>
                  Use a token
                </button>
              )}
            </>
          )}
        </Loading>
        {busy && <small role="status">Signing in…</small>}
        {optional && <a href={requestedPage()}>Continue without signing in</a>}
      </div>
    </main>
  );
}
