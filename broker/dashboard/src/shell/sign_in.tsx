import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { asCallError } from '../api/connect';
import { Copyable, Note } from '../parts/bits';
import { EnvironmentBadge } from '../parts/environment';
import { environment } from '../state/environment';
import { href, route } from '../state/route';
import { signIn, signOutWarning } from '../state/session';
import { useStore } from '../state/store';
import { sentence } from '../text/format';

/** `optional`: the broker shows something without a token, too. */
export function SignIn({ optional }: { optional: boolean }) {
  const input = useRef<HTMLInputElement>(null);
  const [failure, setFailure] = useState<string>();
  const warning = useStore(signOutWarning);
  useLayoutEffect(() => {
    document.title = ['Sign in', environment.name, 'Penstock'].filter(Boolean).join(' · ');
    input.current?.focus();
  }, []);

  const submit = async () => {
    const token = input.current?.value.trim() ?? '';
    if (!/^[!-~]+$/.test(token)) return setFailure('Invalid token. Paste it without spaces or other text.');
    try {
      await signIn(token);
      if (route.value.page === 'sign-in') history.replaceState(null, '', href(''));
      location.reload();
    } catch (error) {
      setFailure(sentence(asCallError(error).message));
    }
  };

  return (
    <main class="alone">
      <form
        class="card stack"
        onSubmit={(event) => {
          event.preventDefault();
          void submit();
        }}
      >
        <img src="icon.svg" alt="" width="40" height="40" />
        <h1>Sign in to Penstock</h1>
        <EnvironmentBadge />
        {warning && <Note tone="warn">{sentence(warning)}</Note>}
        <div class="field">
          <label for="token">Token</label>
          <input id="token" ref={input} type="password" autocomplete="off" required />
        </div>
        {failure && (
          <p class="note bad" role="alert">
            {failure}
          </p>
        )}
        <button class="main">Sign in</button>
        {optional && <a href={href('')}>Continue without a token</a>}
        <div>
          <small>Ask your administrator for a token, or create one:</small>
          <Copyable text="penstock access token create NAME --file FILE" />
        </div>
      </form>
    </main>
  );
}
