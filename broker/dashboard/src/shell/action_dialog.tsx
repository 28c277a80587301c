import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import {
  lastOutcome,
  openAction,
  type Action,
  type DryRun,
  type Field,
  type Outcome,
  type Values,
} from '../actions/action';
import { asCallError } from '../api/connect';
import { Copyable, Note } from '../parts/bits';
import { Input, valuesOf } from '../parts/field';
import { reloadAll } from '../state/load';
import { go } from '../state/route';
import { useStore } from '../state/store';
import { count, sentence } from '../text/format';
import { Modal } from './modal';

const close = () => openAction.set(undefined);

// crypto.randomUUID is missing on pages without TLS.
const newRequestId = () => [...crypto.getRandomValues(new Uint32Array(4))].map((part) => part.toString(36)).join('-');

interface Counted extends DryRun {
  done: boolean;
  failure?: string;
}

function useCount(action: Action): Counted {
  const [counted, setCounted] = useState<Counted>({ total: 0, done: !action.count });
  useLayoutEffect(() => {
    const counting = new AbortController();
    action
      .count?.(counting.signal, (total) => setCounted({ total, done: false }))
      .then(
        (result) => setCounted(typeof result === 'number' ? { total: result, done: true } : { ...result, done: true }),
        (error: unknown) => setCounted({ total: 0, done: false, failure: asCallError(error).message }),
      );
    return () => counting.abort();
  }, [action]);
  return counted;
}

const previewDelayMs = 250;

/** Finds the form field that an error such as "schedule.times.cron: invalid hour" is about. */
function locateError(message: string, fields: Field[]): { field?: Field; text: string } {
  const [, location = '', text = ''] = /^([\w.]+): (.*)$/s.exec(message) ?? [];
  const field = fields.find(({ path }) => path && location.endsWith(path));
  return { field, text: field ? text : message };
}

/** Returns the preview, or an error and the field that it belongs to. */
function usePreview({ preview: describe, fields = [] }: Action, values: Values) {
  const [preview, setPreview] = useState<{ field?: Field; text: string }>({ text: '' });
  useLayoutEffect(() => {
    if (!describe) return undefined;
    const request = new AbortController();
    const update = async () => {
      const described = await describe(values, request.signal).then(
        (text) => ({ text }),
        (error: unknown) => {
          const { field, text } = locateError(asCallError(error).message, fields);
          return { field, text: sentence(text) };
        },
      );
      if (!request.signal.aborted) setPreview(described);
    };
    const timer = setTimeout(() => void update(), previewDelayMs);
    return () => {
      clearTimeout(timer);
      request.abort();
    };
  }, [values]);
  return preview;
}

function Asking({ action, onDone }: { action: Action; onDone: (outcome: Outcome) => void }) {
  const { fields = [], typed, danger, variant } = action;
  const initialValues = Object.fromEntries(fields.map(({ name, initial }) => [name, initial]));
  const [values, setValues] = useState<Values>(initialValues);
  const [confirmation, setConfirmation] = useState('');
  const [progress, setProgress] = useState<string>();
  const [failure, setFailure] = useState<string>();
  const counted = useCount(action);
  const preview = usePreview(action, values);
  const requestId = useMemo(newRequestId, [JSON.stringify(values)]);
  const { batches = [] } = counted;
  const line = action.line(values, batches);
  const applicable = counted.done && (counted.total > 0 || !action.needsTasks);
  const ready = applicable && progress === undefined && confirmation === (typed ?? '');

  const run = async () => {
    setFailure(undefined);
    setProgress('Working…');
    try {
      onDone(await action.run({ batches, values, requestId, report: setProgress }));
    } catch (thrown) {
      const error = asCallError(thrown);
      const { field, text: problem } = locateError(error.message, fields);
      const text =
        sentence(field ? `${field.label}: ${problem}` : problem) +
        (error.away ? ' The action may still have been applied.' : '');
      setFailure(text);
      setProgress(undefined);
      if (openAction.value !== action) lastOutcome.set({ text: `${action.title} failed. ${text}` });
    }
    reloadAll();
  };

  return (
    <form
      onInput={(event) => {
        const { confirmation = '', ...given } = valuesOf(event.currentTarget);
        setConfirmation(confirmation);
        const hidden = fields.filter(({ shown }) => shown?.(given) === false).map(({ name }) => name);
        setValues({
          ...initialValues,
          ...Object.fromEntries(Object.entries(given).filter(([name]) => !hidden.includes(name))),
        });
      }}
      onSubmit={(event) => {
        event.preventDefault();
        if (ready) void run();
      }}
    >
      {counted.failure ? (
        <Note tone="bad">{sentence(`Could not count the tasks: ${counted.failure}`)}</Note>
      ) : (
        action.concerns && (
          <p class={`note concerns ${danger ? 'bad' : 'busy'}`} role="status">
            {counted.done ? action.concerns(counted.total, values) : `Counting… ${count(counted.total)} so far`}{' '}
            {batches.some(({ filter }) => !action.title.endsWith(` ${filter.queue ?? ''}`)) && (
              <small>{batches.map(({ filter, size }) => `${count(size)} in ${filter.queue ?? ''}`).join(', ')}</small>
            )}
          </p>
        )
      )}
      {counted.notes?.map((note) => (
        <Note key={note} tone="warn">
          {sentence(note)}
        </Note>
      ))}
      <p>{action.text}</p>
      {variant && (
        <p>
          <button type="button" disabled={progress !== undefined} onClick={() => openAction.set(variant.action)}>
            {variant.label}
          </button>
        </p>
      )}
      {(fields.length > 0 || typed) && (
        <div class="fields">
          {fields
            .filter(({ shown }) => shown?.(values) ?? true)
            .map((field) => (
              <Input key={field.name} field={field} error={preview.field === field ? preview.text : undefined} />
            ))}
          {typed && (
            <Input wide autofocus field={{ name: 'confirmation', label: 'To confirm, type' }} emphasized={typed} />
          )}
        </div>
      )}
      {action.preview && <small class="preview">{!preview.field && preview.text}</small>}{' '}
      {line && (
        <div>
          <small>Equivalent command</small>
          <Copyable text={line} />
        </div>
      )}
      {failure && (
        <p class="note bad" role="alert">
          {failure}
        </p>
      )}
      <div class="buttons">
        <span class="muted" role="status">
          {progress}
        </span>
        {/* Without a field the focus begins here, so that a stray Enter changes nothing. */}
        <button type="button" autofocus={fields.length === 0 && !typed} onClick={close}>
          Close
        </button>
        <button class={danger ? 'main danger' : 'main'} disabled={!ready}>
          {action.verb.replace(/^Edit/, 'Save')}
        </button>
      </div>
    </form>
  );
}

function Dialog({ action }: { action: Action }) {
  const [shown, show] = useState<Outcome>();
  const onDone = (outcome: Outcome) => {
    if (outcome.copy || outcome.warning) return show(outcome);
    lastOutcome.set(outcome);
    // The reader may have closed this dialog meanwhile, and gone elsewhere.
    if (openAction.value !== action) return;
    close();
    if (outcome.leaveTo) go(outcome.leaveTo);
  };
  return (
    <Modal title={action.title} onClose={close}>
      {shown ? (
        <div class="stack">
          <p role="status">{shown.text}</p>
          {shown.warning && <p role="alert">Warning: {shown.warning}</p>}
          {shown.copy && <Copyable text={shown.copy} />}
          <div class="buttons">
            <button type="button" onClick={close}>
              Close
            </button>
          </div>
        </div>
      ) : (
        <Asking action={action} onDone={onDone} />
      )}
    </Modal>
  );
}

export function ActionDialog() {
  const action = useStore(openAction);
  return action ? <Dialog key={action} action={action} /> : null;
}
