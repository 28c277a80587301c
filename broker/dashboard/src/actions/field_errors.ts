// Rewrites the broker's validation errors in the terms of a dialog.
import type { Field } from './action';

/** Makes "maxBackoff", "max_backoff", "max-backoff" and "Max backoff" equal. */
const normalize = (name: string) => name.toLowerCase().replace(/[\s_-]/g, '');

/** The label without its explanation in parentheses. */
const shortLabel = ({ label }: Field): string => label.replace(/ \([^%]*\)$/, '');

function fieldAt(apiPath: string, fields: Field[]): Field | undefined {
  const endsWith = (end?: string) => !!end && `.${normalize(apiPath)}`.endsWith(`.${normalize(end)}`);
  return (
    fields.find(({ path }) => endsWith(path)) ??
    fields.find((field) => endsWith(field.name) || endsWith(shortLabel(field)))
  );
}

/** Splits an error such as "schedule.times.cron: invalid hour" into the field, its label and the problem. */
export function locateError(message: string, fields: Field[]): { field?: Field; label?: string; text: string } {
  const [, location, problem = ''] = /^([a-z][\w.]*)(?:\[\d+\])?: (.*)$/s.exec(message) ?? [];
  if (!location) return { text: message };
  const field = fieldAt(location, fields);
  // The problem may mention other fields, as in "must not be shorter than open_for".
  const text = problem.replace(/(?<= )[a-z]+(?:_[a-z]+)+(?=[ ,;]|$)/g, (word) => {
    const other = fieldAt(word, fields);
    return other ? shortLabel(other) : word;
  });
  if (field) return { field, label: shortLabel(field), text };
  return { text: `${location.replace(/.*\./, '').replaceAll('_', ' ')}: ${text}` };
}
