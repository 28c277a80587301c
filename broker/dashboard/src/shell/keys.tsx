// Shortcuts. All that they do can be reached with Tab and Enter, too.
import { useLayoutEffect } from 'preact/hooks';
import { reloadAll } from '../state/load';
import { go, href } from '../state/route';
import { Store, useStore } from '../state/store';
import { Modal } from './modal';
import { offeredPages } from './pages';

export const keysShown = new Store(false);

function stepRow(by: number): void {
  const rows = [...document.querySelectorAll('tbody tr')].filter((row) => row.querySelector('a, button'));
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  rows[at < 0 ? 0 : at + by]?.querySelector<HTMLElement>('a, button')?.focus();
}

const shortcuts: Record<string, [text: string, act: () => void]> = {
  '/': ['Find a task or queue', () => document.getElementById('jump')?.focus()],
  j: ['Next row', () => stepRow(1)],
  k: ['Previous row', () => stepRow(-1)],
  x: ['Select the row', () => document.activeElement?.closest('tr')?.querySelector('input')?.click()],
  r: ['Refresh', reloadAll],
  '?': ['Show shortcuts', () => keysShown.set(true)],
};

function listen(): () => void {
  let previous = '';
  const onKey = (event: KeyboardEvent) => {
    const typing =
      event.target instanceof Element && event.target.closest('input:not([type=checkbox]), textarea, select, dialog');
    if (typing || event.ctrlKey || event.metaKey || event.altKey) return;
    const page = previous === 'g' ? offeredPages().find(({ key }) => key === event.key) : undefined;
    previous = event.key;
    const act = page ? () => go(href(page.path)) : shortcuts[event.key]?.[1];
    if (!act) return;
    event.preventDefault();
    act();
  };
  addEventListener('keydown', onKey);
  return () => removeEventListener('keydown', onKey);
}

export function Keys() {
  useLayoutEffect(listen, []);
  if (!useStore(keysShown)) return null;
  const close = () => keysShown.set(false);
  const rows = [
    ...Object.entries(shortcuts).map(([key, [text]]) => ({ keys: [key], text })),
    ...offeredPages().map(({ key, title }) => ({ keys: ['g', key], text: title })),
  ];
  return (
    <Modal title="Shortcuts" onClose={close}>
      <div class="stack">
        <dl class="keys">
          {rows.map(({ keys, text }) => (
            <div key={text}>
              <dt>
                {keys.map((key) => (
                  <kbd key={key}>{key}</kbd>
                ))}
              </dt>
              <dd>{text}</dd>
            </div>
          ))}
        </dl>
        <div class="buttons">
          <button type="button" onClick={close}>
            Close
          </button>
        </div>
      </div>
    </Modal>
  );
}
