// An action is described as data, and shell/action_dialog.tsx shows them all alike: what will happen, to how many
// tasks, and the line that does the same.
import type { Batch } from '../api/bulk_jobs';
import { Store } from '../state/store';

export type Values = Record<string, string | undefined>;

export interface Field {
  /** The option of `penstock` that it stands for, if there is one. */
  name: string;
  label: string;
  /** The end of its path in the broker's validation errors, such as "times.cron". Default: its name or label. */
  path?: string;
  hint?: string;
  initial?: string;
  required?: boolean;
  choices?: string[];
  multiline?: boolean;
  /** Adds a calendar button. */
  date?: boolean;
  /** For a field that depends on other fields. */
  shown?: (values: Values) => boolean;
}

export interface Outcome {
  text: string;
  link?: { href: string; text: string };
  /** A text to copy. The dialog stays open to show it. */
  copy?: string;
  /** A side effect that the user must see. The dialog stays open to show it. */
  warning?: string;
  /** Where to go, since what the page showed is gone. */
  leaveTo?: string;
}

export interface Run {
  /** The tasks that `Action.count` counted. */
  batches: Batch[];
  values: Values;
  /** The same for each try of the same values, so that a repeat after a lost answer does nothing twice. */
  requestId: string;
  report: (progress: string) => void;
}

export interface DryRun {
  total: number;
  batches?: Batch[];
  /** Side effects and exceptions to show before the confirmation. */
  notes?: string[];
  /** Why the action cannot be confirmed. */
  refusal?: string;
}

export interface Action {
  /** Whether the reader may do it, and it makes sense now. Otherwise its button is hidden. */
  offered: boolean;
  /** On the buttons. */
  verb: string;
  title: string;
  text: string;
  /** It destroys or stops something. */
  danger?: boolean;
  /** What has to be typed first, where `penstock` asks for it as well. */
  typed?: string;
  fields?: Field[];
  /** Builds the action again from the broker's current values, since the page's may be old. The dialog waits for it. */
  refresh?: (signal: AbortSignal) => Promise<Action>;
  /** Counts the affected tasks, before which the action cannot be confirmed. Bulk actions return the tasks. */
  count?: (signal: AbortSignal, report: (soFar: number) => void) => Promise<number | DryRun>;
  /** A button that switches the dialog to a variant of the action. */
  variant?: { label: string; action: Action };
  /** The action is disabled if the count is 0. */
  needsTasks?: boolean;
  /** Describes the effect of the values while the user types. */
  preview?: (values: Values, signal: AbortSignal) => Promise<string>;
  /** Says that number in a sentence. */
  concerns?: (count: number, values: Values) => string;
  line: (values: Values, batches: Batch[]) => string;
  run: (run: Run) => Promise<Outcome>;
}

export const openAction = new Store<Action | undefined>(undefined);

/** What the last action did. */
export const lastOutcome = new Store<Outcome | undefined>(undefined);

/** The values that differ from what their fields had at first. */
export function changed(fields: Field[], values: Values): Values {
  const differing = fields.filter(({ name, initial = '', multiline }) => {
    // A single-line input drops line breaks and surrounding spaces, which is not an edit.
    const displayed = multiline ? initial : initial.replace(/[\r\n]/g, '').trim();
    return ![undefined, initial, displayed].includes(values[name]);
  });
  return Object.fromEntries(differing.map(({ name }) => [name, values[name]]));
}

export function requireChange(values: Values): Values {
  if (Object.keys(values).length === 0) throw new Error('There are no changes to save');
  return values;
}
