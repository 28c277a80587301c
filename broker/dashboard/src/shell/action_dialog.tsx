import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import {
  lastOutcome,
  openAction,
  type Action,
  type DryRun,
  type Field,
  type Outcome,
  type Values,
} from '../actions/action';
import { locateError } from '../actions/field_errors';
import { countsByState } from '../api/bulk_jobs';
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

/** The last edit that was sent. Its dialog may be closed and reopened before the broker has applied it. */
let lastEdit: Promise<unknown> | undefined;

/** Returns the action with the broker's current values, or neither it nor a failure while they are loading. */
function useRefreshed(opened: Action): { action?: Action; failure?: string } {
  const [refreshed, setRefreshed] = useState<{ action?: Action; failure?: string }>({});
  useLayoutEffect(() => {
    const request = new AbortController();
    const { refresh } = opened;
    if (refresh) {
      Promise.allSettled([lastEdit])
        .then(() => refresh(request.signal))
        .then(
          (current) => setRefreshed({ action: { ...opened, ...current } }),
          (error: unknown) => setRefreshed({ failure: asCallError(error).message }),
        );
    }
    return () => request.abort();
  }, [opened]);
  return opened.refresh ? refreshed : { action: opened };
}

interface AskingProps {
  action: Action;
  onDone: (outcome: Outcome) => void;
  onFailure: (text: string) => void;
}

function Asking({ action, onDone, onFailure }: AskingProps) {
  const { fields = [], typed, danger, variant } = action;
  const initialValues = Object.fromEntries(fields.map(({ name, initial }) => [name, initial]));
  const [values, setValues] = useState<Values>(initialValues);
  const [confirmation, setConfirmation] = useState('');
  const [progress, setProgress] = useState<string>();
  const [failure, setFailure] = useState<string>();
  const [mayBeApplied, setMayBeApplied] = useState(false);
  const counted = useCount(action);
  const preview = usePreview(action, values);
  const requestId = useMemo(newRequestId, [JSON.stringify(values)]);
  const { batches = [] } = counted;
  const line = action.line(values, batches);
  const applicable = counted.done && !counted.refusal && (counted.total > 0 || !action.needsTasks);
  const ready = applicable && progress === undefined && confirmation === (typed ?? '');

  const run = async () => {
    setFailure(undefined);
    setProgress('Working…');
    try {
      const running = action.run({ batches, values, requestId, report: setProgress });
      if (action.refresh) lastEdit = running;
      onDone(await running);
    } catch (thrown) {
      const error = asCallError(thrown);
      const { label, text: problem } = locateError(error.message, fields);
      let text = sentence(label ? `${label}: ${problem}` : problem);
      if (error.away) {
        text += ' The outcome is unknown: the action may still have been applied.';
        setMayBeApplied(true);
      } else if (mayBeApplied) {
        text += ' Your earlier attempt may have been applied.';
      }
      setFailure(text);
      setProgress(undefined);
      onFailure(error.away ? `${action.title}: ${text}` : `${action.title} failed. ${text}`);
    }
    reloadAll();
  };

  // The dialog has placed the focus before a refreshed form appears.
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => {
    if (action.refresh) form.current?.querySelector<HTMLElement>('input, select, textarea')?.focus();
  }, []);

  return (
    <form
      ref={form}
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
      ) : counted.refusal ? (
        <Note tone="bad">{sentence(counted.refusal)}</Note>
      ) : (
        action.concerns && (
          <p class={`note concerns ${danger ? 'bad' : 'busy'}`} role="status">
            {counted.done ? action.concerns(counted.total, values) : `Counting… ${count(counted.total)} so far`}{' '}
            {batches.length > 0 && (
              <small>
                {countsByState(batches)
                  .map(([state, tasks]) => `${count(tasks)} ${state}`)
                  .join(', ')}
              </small>
            )}{' '}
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

const CloseButton = () => (
  <div class="buttons">
    <button type="button" onClick={close}>
      Close
    </button>
  </div>
);

function Dialog({ action }: { action: Action }) {
  const [shown, show] = useState<Outcome>();
  const current = useRefreshed(action);
  // The user may close this dialog while its action runs, and even open the same action again.
  const closed = useRef(false);
  useLayoutEffect(() => openAction.subscribe(() => (closed.current ||= openAction.value !== action)), []);
  const onFailure = (text: string) => {
    if (closed.current) lastOutcome.set({ text });
  };
  const onDone = (outcome: Outcome) => {
    if (outcome.copy || outcome.warning) return show(outcome);
    lastOutcome.set(outcome);
    if (closed.current) return;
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
          <CloseButton />
        </div>
      ) : current.action ? (
        <Asking action={current.action} onDone={onDone} onFailure={onFailure} />
      ) : (
        <div class="stack">
          {current.failure ? (
            <p class="note bad" role="alert">
              {sentence(`Could not load the current values: ${current.failure}`)}
            </p>
          ) : (
            <p class="muted" role="status">
              Loading…
            </p>
          )}
          <CloseButton />
        </div>
      )}
    </Modal>
  );
}

export function ActionDialog() {
  const action = useStore(openAction);
  return action ? <Dialog key={action} action={action} /> : null;
}
