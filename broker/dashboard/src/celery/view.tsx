import { useMemo, useState } from 'preact/hooks';
import { toBase64 } from '../api/values';
import type { Task } from '../gen/api';
import { Card, Facts } from '../parts/bits';
import { Content } from '../parts/content';
import { editsOf } from '../text/task';
import { celeryCallOf, celeryHeader } from './message';

/** The arguments, for a table cell. */
export function CeleryPreview({ task }: { task: Task }) {
  const { args, kwargs } = celeryCallOf(task.spec);
  const text = [args, kwargs !== '{}' && kwargs].filter(Boolean).join(' ');
  return text ? (
    <code class="clipped" title={text}>
      {text}
    </code>
  ) : null;
}

const printed = (repr: string | undefined) => repr && <pre tabIndex={0}>{repr}</pre>;

/** Takes the place of the payload, which it shows only on request. */
export function CeleryMessage({ task }: { task: Task }) {
  const { taskId = '', spec = {} } = task;
  const [raw, setRaw] = useState(false);
  const { name, retries, args, kwargs } = useMemo(() => celeryCallOf(spec), [spec]);
  const metadata = spec.headers?.[celeryHeader];
  const toggle = (
    <button type="button" onClick={() => setRaw(!raw)}>
      {raw ? 'Hide' : 'Show'} raw message
    </button>
  );
  return (
    <>
      <Card title="Celery task" tools={spec.payload && toggle}>
        <Facts
          rows={[
            ['Name', name ?? spec.type],
            ['Arguments', printed(args)],
            ['Keyword arguments', kwargs !== '{}' && printed(kwargs)],
            ['Earlier retries', retries !== '0' && retries],
          ]}
        />
        {(args ?? kwargs) === undefined ? (
          <p class="muted">The arguments are only in the raw message, which may contain secrets.</p>
        ) : (
          editsOf(task) > 0 && <p class="muted">The task has been edited. These are the arguments that were sent.</p>
        )}
        {spec.files && <p class="muted">The raw message is stored as an input file.</p>}
      </Card>
      {raw && (
        <Content title="Payload" base64={spec.payload} contentType={spec.contentType} fileName={`${taskId}.payload`} />
      )}
      {raw && metadata && <Content title="Metadata" base64={toBase64(metadata)} fileName={`${taskId}.metadata`} />}
    </>
  );
}
