// The results of steps and children, and the values of signals.
import { call } from '../api/connect';
import { bytesOf } from '../api/values';
import type { GetWorkflowResponse, TaskError, ValueView, ValueViewExtent } from '../gen/api';
import { Card } from '../parts/bits';
import { BytesPreview } from '../parts/bytes_preview';
import { Content } from '../parts/content';
import { Loading } from '../parts/loading';
import { useLoad } from '../state/load';
import { stripAnsi } from '../text/ansi';
import { hexDump, textOf } from '../text/content';
import { size } from '../text/format';

const absences: Partial<Record<ValueViewExtent, { label: string; reason: string }>> = {
  EXTENT_WITHHELD: { label: 'Hidden', reason: 'Viewing this value requires the read-payloads permission.' },
  EXTENT_NOT_RETAINED: {
    label: 'Not retained',
    reason: 'The workflow finished without "Keep input", or its child task has expired or was deleted.',
  },
};

/** A value or an error, for a table cell. */
export function ValuePreview({ value, error }: { value?: ValueView; error?: TaskError }) {
  if (!value) {
    const text = stripAnsi([error?.type, error?.message].filter(Boolean).join(': '));
    return text ? <span class="clipped alarm">{text}</span> : null;
  }
  const absence = value.extent && absences[value.extent];
  if (absence) return <small title={absence.reason}>{absence.label}</small>;
  return value.size ? <BytesPreview base64={value.data} total={value.size} /> : <small>Empty</small>;
}

interface Props {
  title: string;
  taskId: string;
  /** The name of the step or unread signal. */
  name: string;
  value: ValueView;
  /** Finds the value in a response that is limited to `name`. */
  select: (workflow: GetWorkflowResponse) => ValueView | undefined;
}

function LoadedValue({ title, taskId, name, value }: Props) {
  const { extent, data, contentType } = value;
  if (extent === 'EXTENT_COMPLETE') {
    return <Content title={title} base64={data} contentType={contentType} fileName={`${taskId}.${name}.value`} />;
  }
  const absence = extent && absences[extent];
  const bytes = bytesOf(data);
  return (
    <Card title={title}>
      {bytes.length > 0 && <pre tabIndex={0}>{textOf(bytes, true) ?? hexDump(bytes)}…</pre>}
      <p class="muted">
        {absence?.reason ?? `Truncated: only the first ${size(bytes.length)} of ${size(value.size)} were retained.`}
      </p>
    </Card>
  );
}

function LargeValue(props: Props) {
  const { title, taskId, name, select } = props;
  const request = { taskId, step: name, includeValues: true };
  const loaded = useLoad<GetWorkflowResponse>(
    { load: ({ signal }) => call('WorkflowService/GetWorkflow', request, signal) },
    [taskId, name],
  );
  const value = loaded.data && select(loaded.data);
  if (value) return <LoadedValue {...props} value={value} />;
  return (
    <Card title={title}>
      <Loading of={loaded}>{() => <p class="muted">This value no longer exists.</p>}</Loading>
    </Card>
  );
}

export const ValueCard = (props: Props) =>
  props.value.extent === 'EXTENT_PREVIEW' ? <LargeValue {...props} /> : <LoadedValue {...props} />;
