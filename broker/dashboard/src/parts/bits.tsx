// Small things that every page is made of.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { openAction, type Action } from '../actions/action';
import type { State } from '../api/values';
import { environment } from '../state/environment';
import { status } from '../state/status';
import { count } from '../text/format';
import { CopyButton } from './copy_button';

export type Tone = 'good' | 'warn' | 'bad' | 'busy' | 'plain';

interface Parent {
  children?: ComponentChildren;
}

export const Badge = ({ tone, children }: Parent & { tone: Tone }) => <span class={`badge ${tone}`}>{children}</span>;

export const stateTones: Partial<Record<State, Tone>> = {
  running: 'busy',
  retryable: 'warn',
  completed: 'good',
  dead: 'bad',
};

export const StateBadge = ({ state }: { state: State }) => <Badge tone={stateTones[state] ?? 'plain'}>{state}</Badge>;

interface HeadingProps extends Parent {
  title: string;
  /** The list that this page is an item of. */
  above?: { href: string; text: string };
  badges?: ComponentChildren;
}

/** The page's title, with its actions as children. */
export function Heading({ title, above, badges, children }: HeadingProps) {
  const problems = status.value.data?.problemCount;
  useLayoutEffect(() => {
    const text = [environment.name, title, 'Penstock'].filter(Boolean).join(' · ');
    document.title = problems ? `(${count(problems)}) ${text}` : text;
  }, [title, problems]);
  return (
    <div class="heading">
      <div class="title">
        {above && <a href={above.href}>{above.text}</a>}
        <h1>{title}</h1>
        {badges}
      </div>
      <div class="buttons">{children}</div>
    </div>
  );
}

export const Card = ({ title, tools, children }: Parent & { title: string; tools?: ComponentChildren }) => (
  <section class="card" aria-label={title}>
    <div class="card-top">
      <h2>{title}</h2>
      {tools && <div class="buttons">{tools}</div>}
    </div>
    {children}
  </section>
);

/** Names and values. A row without a value is left out. */
export const Facts = ({ rows }: { rows: [string, ComponentChildren][] }) => (
  <dl class="facts">
    {rows
      .filter(([, value]) => value === 0 || !!value)
      .map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
  </dl>
);

export const Actions = ({ of, main }: { of: Action[]; main?: boolean }) => (
  <>
    {of
      .filter((action) => action.offered)
      .map((action) => (
        <button
          key={action.verb}
          type="button"
          class={action.danger ? 'danger' : main ? 'main' : undefined}
          title={action.title}
          onClick={() => openAction.set(action)}
        >
          {action.verb}
        </button>
      ))}
  </>
);

/** A number that leads to what it counts. */
export function Count({ value, href, bad }: { value: string | number | undefined; href: string; bad?: boolean }) {
  if (Number(value ?? 0) === 0) return <span class="zero">0</span>;
  return (
    <a href={href} class={bad ? 'alarm' : undefined}>
      {count(value)}
    </a>
  );
}

export const Bar = ({ value, max, label }: { value: number; max: number; label: string }) => (
  <progress value={value} max={Math.max(max, 1)} aria-label={label} />
);

// Browsers break lines after a hyphen, which would split a flag.
const flag = /(?<= )(--?[a-z][a-z-]{0,24})/;

/** A line to paste elsewhere. */
export function Copyable({ text }: { text: string }) {
  return (
    <div class="copyable">
      <code tabIndex={text.length > 150 ? 0 : undefined}>
        {text.split(flag).map((piece, at) =>
          at % 2 === 0 ? (
            piece
          ) : (
            <span key={at} class="flag">
              {piece}
            </span>
          ),
        )}
      </code>
      <CopyButton text={text} />
    </div>
  );
}

/** Stands where a list has nothing, and tells how something gets there. */
export const Empty = ({ title, line, children }: Parent & { title: string; line?: string }) => (
  <div class="empty">
    <p class="lead">{title}</p>
    {children && <p>{children}</p>}
    {line && <Copyable text={line} />}
  </div>
);

export const Note = ({ tone, children }: Parent & { tone: Tone }) => <p class={`note ${tone}`}>{children}</p>;

interface ChoiceProps {
  label: string;
  options: [value: string, text: string][];
  value: string;
  onChoose: (value: string) => void;
}

export const Choice = ({ label, options, value, onChoose }: ChoiceProps) => (
  <div class="choice" role="group" aria-label={label}>
    {options.map(([option, text]) => (
      <button key={option} type="button" aria-pressed={option === value} onClick={() => onChoose(option)}>
        {text}
      </button>
    ))}
  </div>
);
