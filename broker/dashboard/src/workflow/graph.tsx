// The graph is one tab stop. Arrow keys move the focus between its steps.
import type { RefObject } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { GetWorkflowResponse, Step } from '../gen/api';
import { count, shortCount } from '../text/format';
import { edgePath, layOut, type Box } from './layout';
import { FanOutBar } from './progress';
import { dependenciesOf, describeKind, describeProgress, isStartedFanOut, statusOf, statusStyles } from './steps';

interface Props {
  workflow: GetWorkflowResponse;
  selected: Step | undefined;
  /** The step that the user chose, which is scrolled into view when it changes. */
  pinned: string | undefined;
  onSelect: (step: Step) => void;
}

function useWidth(element: RefObject<HTMLElement | null>): number {
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    // Resizing the observed element inside the callback would be reported as an error.
    const observer = new ResizeObserver(([entry]) =>
      requestAnimationFrame(() => setWidth(entry?.contentRect.width ?? 0)),
    );
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return width;
}

/** The step to which a key moves the focus. */
function neighbor(boxes: Box[], box: Box, step: number, key: string): number | undefined {
  const order = boxes.flatMap(({ steps }) => steps);
  const vertical = (direction: 1 | -1) =>
    box.steps[box.steps.indexOf(step) + direction * box.columns] ??
    boxes
      .filter(({ layer }) => layer === box.layer + direction)
      .sort((a, b) => Math.abs(a.x - box.x) - Math.abs(b.x - box.x))[0]
      ?.steps.at(direction > 0 ? 0 : -1);
  return {
    ArrowLeft: order[order.indexOf(step) - 1],
    ArrowRight: order[order.indexOf(step) + 1],
    ArrowUp: vertical(-1),
    ArrowDown: vertical(1),
    Home: order[0],
    End: order.at(-1),
  }[key];
}

/** Unlike scrollIntoView, this does not scroll the page. */
function revealSelection(view: HTMLElement): void {
  const inner = view.querySelector('[aria-pressed=true]')?.getBoundingClientRect();
  const outer = view.getBoundingClientRect();
  if (!inner) return;
  if (inner.top < outer.top || inner.bottom > outer.bottom) {
    view.scrollTop += inner.top - outer.top - (outer.height - inner.height) / 2;
  }
  if (inner.left < outer.left || inner.right > outer.right) {
    view.scrollLeft += inner.left - outer.left - (outer.width - inner.width) / 2;
  }
}

const StepSummary = ({ step }: { step: Step }) => (
  <>
    <b class="one-line">{step.name}</b>
    <span class="unseen">{statusOf(step)}</span>
    {isStartedFanOut(step) ? (
      <>
        <small class="one-line">
          {shortCount(step.completed ?? 0)} of {shortCount(step.children ?? 0)}
          {!!step.failed && <span class="alarm">, {shortCount(step.failed)} failed</span>}
        </small>
        <FanOutBar step={step} />
      </>
    ) : (
      <small class="one-line">{describeKind(step)}</small>
    )}
  </>
);

export function Graph({ workflow, selected, pinned, onSelect }: Props) {
  const { steps = [] } = workflow;
  const view = useRef<HTMLDivElement>(null);
  const viewWidth = useWidth(view);
  const dependencies = useMemo(() => dependenciesOf(workflow), [workflow]);
  const { boxes, width, height } = useMemo(() => layOut(dependencies, viewWidth), [dependencies.join(';'), viewWidth]);
  const [focused, setFocused] = useState<number>();
  const selectedIndex = selected ? steps.indexOf(selected) : -1;
  const isSelected = (box: Box) => box.kind === 'step' && box.steps[0] === selectedIndex;
  useLayoutEffect(() => {
    if (view.current) revealSelection(view.current);
  }, [pinned, viewWidth]);

  const stepButton = (box: Box, index: number) => {
    const step = steps[index] ?? {};
    const status = statusOf(step);
    const label = `${step.name ?? ''}: ${status}, ${isStartedFanOut(step) ? describeProgress(step) : describeKind(step)}`;
    return (
      <button
        key={index}
        type="button"
        class={statusStyles[status].tone}
        data-index={index}
        data-status={status}
        data-symbol={statusStyles[status].symbol}
        title={label}
        aria-label={box.kind === 'step' ? undefined : label}
        aria-pressed={index === selectedIndex}
        tabIndex={index === (focused ?? Math.max(selectedIndex, 0)) ? 0 : -1}
        onFocus={() => setFocused(index)}
        onBlur={() => setFocused(undefined)}
        onClick={() => onSelect(step)}
        onKeyDown={(event) => {
          const next = neighbor(boxes, box, index, event.key);
          if (next === undefined || event.altKey || event.metaKey) return;
          event.preventDefault();
          view.current?.querySelector<HTMLElement>(`[data-index="${next}"]`)?.focus();
        }}
      >
        {box.kind === 'step' && <StepSummary step={step} />}
      </button>
    );
  };

  return (
    <div ref={view} class="graph" role="toolbar" aria-label="Steps. Move with the arrow keys, and select with Enter.">
      {viewWidth > 0 && (
        <div style={{ width: `${width}px`, height: `${height}px` }}>
          <svg width={width} height={height} aria-hidden="true">
            {boxes.flatMap((box) =>
              box.sources.map((source) => (
                <path
                  class={isSelected(box) || isSelected(source) ? 'selected' : undefined}
                  d={edgePath(source, box)}
                />
              )),
            )}
          </svg>
          {boxes.map((box) => (
            <div
              key={box.steps[0]}
              class={box.kind === 'step' ? 'step-node' : 'step-grid'}
              style={{
                left: `${box.x - box.width / 2}px`,
                top: `${box.top}px`,
                width: `${box.width}px`,
                height: `${box.height}px`,
              }}
            >
              {box.kind !== 'step' && (
                <small class="one-line">
                  {count(box.steps.length)} steps in {box.kind}
                </small>
              )}
              {box.steps.map((index) => stepButton(box, index))}
            </div>
          ))}
        </div>
      )}
    </div>
  );
}
