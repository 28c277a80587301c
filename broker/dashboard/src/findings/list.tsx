import type { Finding } from '../gen/api';
import { Copyable } from '../parts/bits';
import { href } from '../state/route';
import { sentence } from '../text/format';
import { isProblem, subjectHref, subjectOf, toneOf } from './finding';

function Subject({ finding }: { finding: Finding }) {
  const address = subjectHref(finding);
  return address ? <a href={address}>{subjectOf(finding)}</a> : <b>{subjectOf(finding)}</b>;
}

/** The cause of no-worker already names the type. */
const causeOf = ({ code, type, cause = '' }: Finding): string =>
  sentence(type && code !== 'no-worker' ? `type ${type}: ${cause}` : cause);

const codesWithErrors = new Set(['failing', 'dead-tasks', 'dead-letters']);

/** On the page of their subject, findings are shown without it. */
export const FindingList = ({ findings, withSubject }: { findings: Finding[]; withSubject?: boolean }) => (
  <ul class="findings">
    {findings.map((finding, at) => (
      <li key={at} class={toneOf(finding)} aria-label={isProblem(finding) ? 'Problem' : 'Notice'}>
        {withSubject && <Subject finding={finding} />}
        <div>
          <p>
            {causeOf(finding)} <span class={`badge ${toneOf(finding)}`}>{finding.code}</span>{' '}
            {codesWithErrors.has(finding.code ?? '') && (
              <a href={href('dead', '', { queue: finding.subject })}>View errors</a>
            )}
          </p>
          {finding.command && <Copyable text={finding.command} />}
        </div>
      </li>
    ))}
  </ul>
);
