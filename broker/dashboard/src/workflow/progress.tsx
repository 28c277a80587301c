import type { Step } from '../gen/api';

/** The completed and failed children of a fan-out. A single failure stays visible. Callers state the counts as text. */
export const FanOutBar = ({ step: { children = 0, completed = 0, failed = 0 } }: { step: Step }) => (
  <span class="fan-out-bar">
    {completed > 0 && <span class="good" style={{ width: `${(100 * completed) / children}%` }} />}
    {failed > 0 && <span class="bad" style={{ width: `${(100 * failed) / children}%` }} />}
  </span>
);
