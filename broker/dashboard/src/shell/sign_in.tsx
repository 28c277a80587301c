import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { asCallError } from '../api/connect';
import { Copyable } from '../parts/bits';
import { href, route } from '../state/route';
import { signIn } from '../state/session';
import { sentence } from '../text/format';

/** `optional`: the broker shows something without a token, too. */
export function SignIn({ optional }: { optional: boolean }) {
  const input = useRef<HTMLInputElement>(null);
  const [failure, setFailure] = useState<string>();
  useLayoutEffect(() => {
    document.title = 'Sign in · Penstock';
    input.current?.focus();
  }, []);

  const submit = async () => {
    const token = input.current?.value.trim() ?? '';
    // Other characters cannot stand in a header.
    if (!/^[!-~]+$/.test(token)) return setFailure('That is no token.');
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
        {optional && <a href={href('')}>Go on without a token</a>}
        <div>
          <small>Whoever keeps the broker's access file makes a token:</small>
          <Copyable text="penstock access token create NAME --file FILE" />
        </div>
      </form>
    </main>
  );
}
