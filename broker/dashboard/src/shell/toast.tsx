import { useLayoutEffect } from 'preact/hooks';
import { lastOutcome, openAction } from '../actions/action';
import { useStore } from '../state/store';

const dismiss = () => lastOutcome.set(undefined);

/** What the last action did. It stays until it is dismissed or the next one begins: its reader may be called away. */
export function Toast() {
  const outcome = useStore(lastOutcome);
  useLayoutEffect(() => openAction.subscribe(() => openAction.value && dismiss()), []);
  return (
    <div role="status">
      {outcome && (
        <div class="toast">
          <span>{outcome.text}</span>
          {outcome.link && (
            <a href={outcome.link.href} onClick={dismiss}>
              {outcome.link.text}
            </a>
          )}
          <button type="button" aria-label="Dismiss" onClick={dismiss}>
            ×
          </button>
        </div>
      )}
    </div>
  );
}
