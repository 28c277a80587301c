import { useRef } from 'preact/hooks';

/** Opens the browser's calendar, and writes the chosen local time to the text input with the ID `target`. */
export function DatePicker({ target }: { target: string }) {
  const picker = useRef<HTMLInputElement>(null);
  return (
    <span class="date-picker">
      <input
        ref={picker}
        type="datetime-local"
        tabIndex={-1}
        aria-hidden="true"
        onInput={({ currentTarget: { value } }) => {
          (document.getElementById(target) as HTMLInputElement).value = value.replace('T', ' ');
        }}
      />
      <button type="button" aria-label="Choose a date" onClick={() => picker.current?.showPicker()}>
        <svg viewBox="0 0 24 24" aria-hidden="true">
          <path d="M4 6h16v14H4zM4 11h16M8 3v5M16 3v5" />
        </svg>
      </button>
    </span>
  );
}
