// What a reader chose for this browser.
import { Store } from './store';

function preference(name: string, initial: string): Store<string> {
  const key = `penstock.${name}`;
  const store = new Store(initial);
  try {
    store.set(localStorage.getItem(key) ?? initial);
    store.subscribe(() => localStorage.setItem(key, store.value));
  } catch {
    // A browser that forbids storage keeps the choice until the page is closed.
  }
  return store;
}

/** "system", "light" or "dark". */
export const theme = preference('theme', 'system');
/** "local" or "utc". */
export const zone = preference('zone', 'local');
export const usesUtc = (): boolean => zone.value === 'utc';
/** "login" makes a provider ask for credentials even if it still has a session. */
export const signInPrompt = preference('sign-in-prompt', '');

const applyTheme = () => (document.documentElement.dataset.theme = theme.value);
theme.subscribe(applyTheme);
applyTheme();
