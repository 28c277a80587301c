import { bytesOf, num, stateOf } from '../api/values';
import type { Task } from '../gen/api';
import { Bar, StateBadge } from '../parts/bits';
import type { Column } from '../parts/table';
import { Ago } from '../parts/time';
import { queueHref, taskHref, workflowHref } from '../state/route';
import { stripAnsi } from '../text/ansi';
import { textOf } from '../text/content';
import { duration, size } from '../text/format';
import { deadReasonOf, lastErrorOf } from '../text/task';
import { ParentLink } from '../workflow/parent_link';
import type { Selection } from './selection';

function Preview({ task }: { task: Task }) {
  const bytes = bytesOf(task.payloadPreview);
  const truncated = bytes.length < num(task.payloadSize);
  const text = textOf(bytes, truncated);
  if (text) {
    const preview = text + (truncated ? '…' : '');
    return (
      <code class="clipped" title={preview}>
        {preview}
      </code>
    );
  }
  if (task.withheld) return <small title="Requires the read-payloads permission">Payload hidden</small>;
  if (bytes.length > 0) return <small>Binary, {size(task.payloadSize)}</small>;
  if (['completed', 'cancelled'].includes(stateOf(task.state)) && !task.inputKept) {
    return <small title="Enable Keep input in the queue settings to retain payloads">Payload not retained</small>;
  }
  return <small>No payload</small>;
}

function Detail({ task }: { task: Task }) {
  const { worker, progress, cancelReason, spec: { group, key, tags = [] } = {} } = task;
  const error = !worker && !cancelReason && (lastErrorOf(task) || deadReasonOf(task));
  const facts = [
    worker && `on ${worker}`,
    stripAnsi(progress?.text ?? ''),
    cancelReason,
    group && `group ${group}`,
    key && `key ${key}`,
    ...tags,
  ];
  const text = error || facts.filter(Boolean).join(' · ');
  return text ? (
    <small class={error ? 'one-line alarm' : 'one-line'} title={text}>
      {text}
    </small>
  ) : null;
}

function NextOrLastEvent({ task: { state, runTime, endTime, progress } }: { task: Task }) {
  if (progress) return <Bar value={progress.percent ?? 0} max={100} label="Progress" />;
  if (endTime)
    return (
      <small>
        <Ago time={endTime} />
      </small>
    );
  return ['scheduled', 'retryable'].includes(stateOf(state)) ? (
    <small>
      due <Ago time={runTime} />
    </small>
  ) : null;
}

export const selectColumn = (selection: Selection): Column<Task> => ({
  title: 'Select',
  kind: 'select',
  header(rows) {
    const all = rows.every(selection.has);
    return (
      <label>
        <input
          type="checkbox"
          checked={all}
          indeterminate={!all && rows.some(selection.has)}
          onClick={() => selection.set(rows, !all)}
        />
        <span>Select all on this page</span>
      </label>
    );
  },
  cell: (task) => (
    <input
      type="checkbox"
      aria-label={`Select ${task.taskId ?? ''}`}
      checked={selection.has(task)}
      onClick={({ shiftKey }) => selection.toggle(task, shiftKey)}
    />
  ),
});

export const taskColumns: Column<Task>[] = [
  {
    title: 'Task',
    cell: ({ taskId, spec, isWorkflow }) => (
      <>
        <b class="clipped" title={spec?.type}>
          {spec?.type}
        </b>
        <a class="id" href={isWorkflow ? workflowHref(taskId) : taskHref(taskId)}>
          {taskId}
        </a>
      </>
    ),
  },
  {
    title: 'Payload',
    kind: 'text',
    cell: (task) => (
      <>
        <Preview task={task} />
        <Detail task={task} />
        {task.spec?.parent && (
          <small class="one-line">
            <ParentLink parent={task.spec.parent} />
          </small>
        )}
      </>
    ),
  },
  {
    title: 'Queue',
    cell: ({ spec }) => (
      <a class="clipped" title={spec?.queue} href={queueHref(spec?.queue)}>
        {spec?.queue}
      </a>
    ),
  },
  {
    title: 'State',
    cell: (task) => (
      <>
        <StateBadge state={stateOf(task.state)} />
        <NextOrLastEvent task={task} />
      </>
    ),
  },
  {
    title: 'Attempts',
    kind: 'number',
    cell: ({ attempt, maxAttempts }) => attempt && `${attempt}${maxAttempts ? ` of ${maxAttempts}` : ''}`,
  },
  { title: 'Run time', kind: 'number', cell: ({ runDuration }) => runDuration && duration(runDuration) },
  { title: 'Created', kind: 'number', cell: ({ createTime }) => <Ago time={createTime} /> },
];
