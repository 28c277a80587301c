import { useId } from 'preact/hooks';
import type { Field } from '../actions/action';
import { DatePicker } from './date_picker';

interface Props {
  field: Field;
  /** Values that are offered while one types. */
  offers?: string[];
  wide?: boolean;
  autofocus?: boolean;
  /** Follows the label, in bold. */
  emphasized?: string;
  error?: string;
}

// The property `selected` would be set anew with each drawing, over what the reader has chosen.
function preselect(option: HTMLOptionElement | null): void {
  if (option) option.defaultSelected = true;
}

/** A field of a form that keeps its own value, which `valuesOf` reads. */
export function Input({ field, offers, wide, autofocus, emphasized, error }: Props) {
  const { name, label, hint, initial, required, choices, multiline, date } = field;
  const id = useId();
  const invalid = error ? { 'aria-invalid': true, 'aria-describedby': `${id}-error` } : {};
  const common = { id, name, required, autofocus, placeholder: hint, spellcheck: false, ...invalid };
  return (
    <div class={multiline || wide ? 'field wide' : 'field'}>
      <label for={id}>
        {label}
        {emphasized && (
          <>
            {' '}
            <strong>{emphasized}</strong>
          </>
        )}
      </label>
      {choices ? (
        <select id={id} name={name}>
          {choices.map((choice) => (
            <option key={choice} ref={choice === initial ? preselect : undefined}>
              {choice}
            </option>
          ))}
        </select>
      ) : multiline ? (
        <textarea
          {...common}
          rows={Math.min(14, Math.max(4, initial?.split('\n').length ?? 0, Math.ceil((initial?.length ?? 0) / 60)))}
          defaultValue={initial}
        />
      ) : (
        <input
          {...common}
          list={offers && `${id}-offers`}
          autocomplete="off"
          autocapitalize="off"
          defaultValue={initial ?? ''}
        />
      )}
      {date && <DatePicker target={id} />}{' '}
      {error && (
        <small id={`${id}-error`} class="field-error" role="status">
          {error}
        </small>
      )}
      {offers && (
        <datalist id={`${id}-offers`}>
          {offers.slice(0, 200).map((offer) => (
            <option key={offer} value={offer} />
          ))}
        </datalist>
      )}
    </div>
  );
}

/** What a form holds. Fields of one name are joined with commas. */
export function valuesOf(form: HTMLFormElement): Record<string, string> {
  const values: Record<string, string> = {};
  for (const [name, value] of new FormData(form)) {
    // Blanks around a payload belong to it.
    const text = typeof value !== 'string' ? '' : name === 'payload' ? value : value.trim();
    values[name] = values[name] ? `${values[name]},${text}` : text;
  }
  return values;
}
