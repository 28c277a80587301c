import { useLayoutEffect, useState } from 'preact/hooks';
import { lastOutcome } from '../actions/action';
import { asCallError } from '../api/connect';
import { EnvironmentBadge } from '../parts/environment';
import { SearchBox } from '../search/box';
import { theme, zone } from '../state/preferences';
import { href, route } from '../state/route';
import { canSignOut, session, signOut } from '../state/session';
import { sourcesUsed } from '../state/sources';
import { status } from '../state/status';
import { useStore, type Store } from '../state/store';
import { sentence, shortCount } from '../text/format';
import { keysShown } from './keys';
import { offeredPages } from './pages';

function Preference({
  label,
  store,
  options,
}: {
  label: string;
  store: Store<string>;
  options: Record<string, string>;
}) {
  return (
    <label>
      {label}
      <select value={useStore(store)} onChange={(event) => store.set(event.currentTarget.value)}>
        {Object.entries(options).map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

function Caller() {
  const { accessControlled, name, expireTime } = session.value.data ?? {};
  if (!accessControlled) return null;
  const leave = () =>
    void signOut().catch((error: unknown) =>
      lastOutcome.set({ text: sentence(`You are still signed in: ${asCallError(error).message}`) }),
    );
  return (
    <div class="caller">
      <b title={name}>{name?.replace(/^oidc:[^:]+:/, '')}</b>
      {name === 'anonymous' ? (
        <a href={href('sign-in', '', { next: location.hash })}>Sign in</a>
      ) : (
        canSignOut() && (
          <button type="button" title={expireTime && `Your access expires at ${expireTime}`} onClick={leave}>
            Sign out
          </button>
        )
      )}
    </div>
  );
}

export function Menu() {
  const { data, error, overdue } = status.value;
  const [open, setOpen] = useState(false);
  useLayoutEffect(() => setOpen(false), [route.value]);
  useStore(sourcesUsed);
  useLayoutEffect(() => sourcesUsed.start(), []);
  const live = data && !error && !overdue;
  return (
    <header class={open ? 'menu open' : 'menu'}>
      <div class="brand">
        <a href={href('')}>
          <img src="icon.svg" alt="" width="26" height="26" />
          Penstock
        </a>
        {data && <span class={`pulse ${live ? 'good' : 'bad'}`}>{live ? 'live' : 'stale'}</span>}
        <button type="button" aria-expanded={open} onClick={() => setOpen(!open)}>
          Menu
        </button>
      </div>
      <EnvironmentBadge />
      <SearchBox />
      <nav aria-label="Pages">
        {offeredPages().map(({ path, title, icon, figure }) => {
          const value = data && figure?.(data);
          return (
            <a
              key={path}
              href={href(path)}
              aria-current={path === route.value.page ? 'page' : undefined}
              onClick={() => setOpen(false)}
            >
              <svg viewBox="0 0 24 24" aria-hidden="true">
                <path d={icon} />
              </svg>
              {title} {!!value && <span class={path === '' ? 'figure alarm' : 'figure'}>{shortCount(value)}</span>}
            </a>
          );
        })}
      </nav>
      <div class="menu-end">
        <Caller />
        <Preference label="Theme" store={theme} options={{ system: 'System', light: 'Light', dark: 'Dark' }} />
        <Preference label="Time zone" store={zone} options={{ local: 'Local', utc: 'UTC' }} />
        <button type="button" onClick={() => keysShown.set(true)}>
          Shortcuts <kbd>?</kbd>
        </button>
      </div>
    </header>
  );
}
