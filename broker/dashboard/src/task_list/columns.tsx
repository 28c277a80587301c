import { num, stateOf } from '../api/values';
import { isCeleryTask, keyRepeatsCeleryId } from '../celery/message';
import { CeleryPreview } from '../celery/view';
import type { Task } from '../gen/api';
import { Badge, Bar, StateBadge } from '../parts/bits';
import { BytesPreview } from '../parts/bytes_preview';
import type { Column } from '../parts/table';
import { Ago } from '../parts/time';
import { queueHref, taskHref, tasksHref, workflowHref } from '../state/route';
import { stripAnsi } from '../text/ansi';
import { duration } from '../text/format';
import { attemptsOf, currentStepOf, deadReasonOf, failingStepOf, lastErrorOf } from '../text/task';
import { ParentLink } from '../workflow/parent_link';
import type { Selection } from './selection';

function Preview({ task }: { task: Task }) {
  if (isCeleryTask(task)) return <CeleryPreview task={task} />;
  if (task.payloadPreview) return <BytesPreview base64={task.payloadPreview} total={num(task.payloadSize)} />;
  if (task.spec?.parent || identifiersOf(task).length > 0) return null;
  if (task.withheld) return <small title="Requires the read-payloads permission">Payload hidden</small>;
  if (['completed', 'cancelled'].includes(stateOf(task.state)) && !task.inputKept) {
    return <small title="Enable Keep input in the queue settings to retain payloads">Payload not retained</small>;
  }
  return <small>No payload</small>;
}

const identifiersShown = 6;

function identifiersOf(task: Task) {
  const { uniqueKey, key, group, tags = [] } = task.spec ?? {};
  return [
    { label: 'unique key', filter: 'unique-key', value: keyRepeatsCeleryId(task) ? undefined : uniqueKey?.key },
    { label: 'FIFO key', filter: 'key', value: key },
    { label: 'group', filter: 'group', value: group },
    ...tags.map((value) => ({ label: 'tag', filter: 'tag', value })),
  ].filter(({ value }) => value);
}

function Identifiers({ task }: { task: Task }) {
  const identifiers = identifiersOf(task);
  if (identifiers.length === 0) return null;
  return (
    <small class="tagged identifiers">
      {identifiers.slice(0, identifiersShown).map(({ label, filter, value }, index) => (
        <a key={index} class="one-line" title={value} href={tasksHref({ [filter]: value })}>
          <span class="muted">{label}</span> {value}
        </a>
      ))}
      {identifiers.length > identifiersShown && <span>and {identifiers.length - identifiersShown} more</span>}
    </small>
  );
}

function Detail({ task }: { task: Task }) {
  const { worker, progress, cancelReason } = task;
  const error = !worker && !cancelReason && (lastErrorOf(task) || deadReasonOf(task));
  const facts = [worker && `on ${worker}`, stripAnsi(progress?.text ?? ''), cancelReason];
  const text = error || facts.filter(Boolean).join(' · ');
  return text ? (
    <small class={error ? 'one-line alarm' : 'one-line'} title={text}>
      {text}
    </small>
  ) : null;
}

function NextOrLastEvent({ task: { state, runTime, endTime, progress } }: { task: Task }) {
  if (progress && !endTime && state !== 'TASK_STATE_RETRYABLE')
    return <Bar value={progress.percent ?? 0} max={100} label="Progress" />;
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
    title: 'Details',
    kind: 'text',
    cell: (task) => (
      <>
        <Identifiers task={task} />
        <Preview task={task} />
        {currentStepOf(task) && (
          <small class="one-line">
            Current step: <b>{currentStepOf(task)}</b>
          </small>
        )}
        {task.failingStep && (
          <small class="one-line alarm" title={failingStepOf(task)}>
            {failingStepOf(task)}
          </small>
        )}
        {task.deadLetterSource && <small class="one-line">Dead-lettered from {task.deadLetterSource}</small>}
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
        {task.snoozed ? <Badge tone="plain">snoozed</Badge> : <StateBadge state={stateOf(task.state)} />}
        <NextOrLastEvent task={task} />
      </>
    ),
  },
  {
    title: 'Attempts',
    kind: 'number',
    cell: (task) => task.attempt && attemptsOf(task, task.maxAttempts),
  },
  { title: 'Duration', kind: 'number', cell: ({ runDuration }) => runDuration && duration(runDuration) },
  { title: 'Created', kind: 'number', cell: ({ createTime }) => <Ago time={createTime} /> },
];
