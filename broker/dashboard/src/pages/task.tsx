import { taskActions } from '../actions/task';
import { call } from '../api/connect';
import { isFinal, isUnfinished, seconds, stateOf } from '../api/values';
import { celeryHeader, isCeleryTask, keyRepeatsCeleryId } from '../celery/message';
import { CeleryMessage } from '../celery/view';
import { Files } from '../files/cards';
import type {
  ExplainTaskResponse,
  GetWorkflowResponse,
  Progress,
  StepFailure,
  Task,
  WaitReasonCode,
  WorkflowStop,
} from '../gen/api';
import { Output } from '../output/card';
import { Actions, Badge, Bar, Card, Copyable, Empty, Facts, Heading, Note, StateBadge } from '../parts/bits';
import { TaskCache } from '../parts/cache';
import { Content } from '../parts/content';
import { Loading } from '../parts/loading';
import { Reasons } from '../parts/reasons';
import { Ago, When } from '../parts/time';
import { canBeOutboxUid } from '../search/identifiers';
import { useNow } from '../state/clock';
import { environment } from '../state/environment';
import { useLoad, type Turn } from '../state/load';
import { href, queueHref, taskHref, tasksHref } from '../state/route';
import { may } from '../state/session';
import { sqsOnlySettings, status } from '../state/status';
import { stripAnsi } from '../text/ansi';
import { command } from '../text/command';
import { count, duration, estimate, namedCosts, sentence, some, span } from '../text/format';
import { attemptsOf, currentStepOf, deadHeadline, editsOf } from '../text/task';
import { taskLink } from '../text/task_link';
import { ParentLink } from '../workflow/parent_link';
import { readWorkflow } from '../workflow/read';
import { FailedAttempt } from '../workflow/step_details';
import { WorkflowView } from '../workflow/view';
import { Attempts, Failure } from './task_attempts';
import { Log } from './task_log';

interface Story {
  task: Task;
  why?: ExplainTaskResponse;
  workflow?: GetWorkflowResponse;
}

// A larger payload is read again only when the task's state, attempt or revision has changed.
const payloadPolled = 64 * 1024;

async function readStory(taskId: string, { signal, before, fresh }: Turn<Story>): Promise<Story> {
  const get = async (includePayload: boolean) =>
    (await call('TaskService/GetTask', { taskId, includePayload }, signal)).task ?? {};
  const old = before?.task;
  const small = JSON.stringify(old?.spec ?? {}).length < payloadPolled;
  const whole = !!old && may('read-payloads', old.spec?.queue) && (small || fresh);
  let task = await get(whole);
  if (!whole && may('read-payloads', task.spec?.queue)) {
    const same = old && old.state === task.state && old.attempt === task.attempt && old.revision === task.revision;
    task = same ? { ...task, spec: old.spec, checkpoint: old.checkpoint } : await get(true);
  }
  const state = stateOf(task.state);
  // Polling slows or stops once the task has finished, so the last steps must not come from the broker's response cache.
  const stepsSignal = !isUnfinished(state) ? undefined : signal;
  const known = !fresh && old?.state === task.state ? before?.workflow : undefined;
  const [why, workflow] = await Promise.all([
    isUnfinished(state) ? call('TaskService/ExplainTask', { taskId }, signal) : undefined,
    task.isWorkflow ? readWorkflow(taskId, known, stepsSignal) : undefined,
  ]);
  return { task, why, workflow };
}

function pollFor({ task }: Story): number | undefined {
  const state = stateOf(task.state);
  if (isFinal(state)) return undefined;
  return { running: 1000, dead: 10_000 }[state as string] ?? 2000;
}

const routineReasons: (WaitReasonCode | undefined)[] = [
  'CODE_NOT_DUE',
  'CODE_TURN',
  'CODE_WORKERS_BUSY',
  'CODE_SLEEP',
  'CODE_SIGNAL',
  'CODE_CHILDREN',
];

const waitTone = ({ reasons = [] }: ExplainTaskResponse) =>
  reasons.every(({ code }) => routineReasons.includes(code)) ? 'plain' : 'warn';

const ProgressReport = ({ progress }: { progress: Progress }) => (
  <>
    <Bar value={progress.percent ?? 0} max={100} label="Percent complete" />
    <p>
      <b>{Math.round(progress.percent ?? 0)}%</b> {stripAnsi(progress.text ?? '')}{' '}
      <span class="muted">
        {seconds(progress.remaining) >= 1 && `about ${duration(progress.remaining)} left, `}reported{' '}
        <Ago time={progress.updateTime} />
      </span>
    </p>
  </>
);

const Blocked = ({ task, why = {}, workflow }: Story) => (
  <section class={`verdict ${waitTone(why)}`} aria-label="What this workflow is waiting for">
    <h2>What this workflow is waiting for</h2>
    {workflow?.ending && <p>The workflow will be {stateOf(workflow.ending)} once its remaining steps have ended.</p>}
    <div class="workflow-waits" tabIndex={0}>
      <Reasons reasons={why.reasons ?? []} queue={task.spec?.queue ?? ''} />
    </div>
    {task.progress && <ProgressReport progress={task.progress} />}
  </section>
);

function Waits({ task, why = {} }: Story) {
  const { reasons = [], position, startsIn } = why;
  const parked = reasons.some(({ code }) => code === 'CODE_DEAD_LETTERED');
  const exact = position?.low === position?.high;
  const range = `about ${count(position?.expected)} (${count(position?.low)} to ${count(position?.high)})`;
  return (
    <section class={`verdict ${waitTone(why)}`} aria-label="Why this task is waiting">
      <h2>Why this task is waiting</h2>
      {reasons.length > 0 ? (
        <Reasons reasons={reasons} queue={task.spec?.queue ?? ''} />
      ) : (
        <p>This task is next in line.</p>
      )}
      <Facts
        rows={[
          ['Starts in', !parked && (startsIn ? estimate(startsIn) : 'unknown')],
          ['Tasks ahead', !parked && position && (exact ? count(position.expected) : range)],
        ]}
      />
      {task.progress && <ProgressReport progress={task.progress} />}
    </section>
  );
}

function Runs({ task: { worker, progress, cancelRequested, stuck, waitingReason, lostRuns }, why }: Story) {
  const lease = why?.reasons?.find(({ code }) => code === 'CODE_LEASED');
  return (
    <section class={`verdict ${stuck ? 'bad' : 'busy'}`} aria-label="Progress">
      <h2>
        {waitingReason ? 'Prefetched and waiting to start on' : 'Running on'}{' '}
        <a href={href('workers', '', { find: worker })}>{worker}</a>
      </h2>
      {progress && <ProgressReport progress={progress} />}
      {lease?.endTime && (
        <p>
          Lease ends: <When time={lease.endTime} />
        </p>
      )}
      {!!lostRuns && <p>Consecutive attempts lost to worker failures: {lostRuns}.</p>}
      {cancelRequested && <p>Cancellation was requested, but the handler has not stopped yet.</p>}
      {stuck && <p>The task is stuck: the attempt was abandoned, but its handler still occupies a slot.</p>}
    </section>
  );
}

function Dead({ task }: { task: Task }) {
  const error = task.attempts?.at(-1)?.error;
  return (
    <section class="verdict bad" aria-label="Failure">
      <h2>{deadHeadline(task)}</h2>
      {error && <Failure error={{ ...error, detail: undefined }} />}
      {task.progress && <ProgressReport progress={task.progress} />}
    </section>
  );
}

const FailingStep = ({ failure, ended }: { failure: StepFailure; ended: boolean }) => (
  <section class="verdict warn" aria-label="Failing step">
    <h2>
      {ended ? 'Timed out while retrying' : 'Retrying'} step {failure.step}
    </h2>
    {failure.error && <FailedAttempt failure={failure} />}
  </section>
);

const Stopped = ({ stop: { step, message, time } }: { stop: WorkflowStop }) => (
  <section class="verdict warn" aria-label="Why this workflow is stopped">
    <h2>Stopped{step && ` at step ${step}`}</h2>
    <Failure error={{ message }} />
    {time && (
      <p>
        Since: <When time={time} />
      </p>
    )}
  </section>
);

function Elapsed({ start, end }: { start: string; end: string | undefined }) {
  const now = useNow();
  return <>{span(((end ? Date.parse(end) : now) - Date.parse(start)) / 1000)}</>;
}

function LogsLink({ task }: { task: Task }) {
  const link = taskLink(environment.taskLink, task, useNow());
  return link ? (
    <a href={link} target="_blank" rel="noreferrer">
      Logs and trace
    </a>
  ) : null;
}

function Details({ task, workflow }: Story) {
  const { spec: { queue, type, key, group, tags, headers = {}, workerLabels = {}, ...spec } = {} } = task;
  const when = (time: string | undefined) => time && <When time={time} />;
  const among = (name: string, value: string | undefined) =>
    value && (
      <a key={value} href={tasksHref({ queue, [name]: value })}>
        {value}
      </a>
    );
  const pairs = (entries: [string, string][]) =>
    entries.length > 0 && entries.map((pair) => <div key={pair[0]}>{pair.join(' = ')}</div>);
  const { 'penstock-schedule': schedule, 'penstock-rerun-of': rerunOf } = headers;
  const { deadLetterSource: source, supersededBy, workflowStartTime, progress } = task;
  const edits = editsOf(task);
  const celery = isCeleryTask(task);
  const shownHeaders = Object.entries(headers).filter(([name]) => !celery || name !== celeryHeader);
  const sqs = status.value.data && sqsOnlySettings(status.value.data, queue);
  const maxAttempts = sqs && !sqs.maxReceiveCount ? undefined : task.maxAttempts;
  return (
    <Card title="Details" tools={<LogsLink task={task} />}>
      <Facts
        rows={[
          ['Queue', <a href={queueHref(queue)}>{queue}</a>],
          ['Dead-lettered from', source && <a href={queueHref(source)}>{source}</a>],
          ['Superseded by', supersededBy && <a href={taskHref(supersededBy)}>{supersededBy}</a>],
          ['Type', among('type', type)],
          ['Release', task.release],
          ['Current step', currentStepOf(task)],
          [
            'Last progress',
            progress &&
              isFinal(stateOf(task.state)) &&
              `${Math.round(progress.percent ?? 0)}% ${stripAnsi(progress.text ?? '')}`,
          ],
          ['Duration', workflowStartTime && <Elapsed start={workflowStartTime} end={task.endTime} />],
          ['Children', task.isWorkflow && <a href={tasksHref({ parent: task.taskId })}>View children</a>],
          ['Priority', task.priority],
          ['FIFO key', among('key', key)],
          ['Group', among('group', group)],
          [
            celery && tags?.length === 1 ? 'Celery ID' : 'Tags',
            tags && <span class="tagged">{tags.map((tag) => among('tag', tag))}</span>,
          ],
          ['Unique key', !keyRepeatsCeleryId(task) && among('unique-key', spec.uniqueKey?.key)],
          ['Worker labels', pairs(Object.entries(workerLabels))],
          ['Cost', spec.cost],
          ['Named costs', namedCosts(spec.namedCosts)],
          ['Attempts', !workflow?.graph && attemptsOf(task, maxAttempts)],
          ['Run timeout', !workflow?.graph && !sqs && !celery && task.runTimeout && duration(task.runTimeout)],
          ['Life timeout', spec.lifeTimeout && duration(spec.lifeTimeout)],
          ['Created', when(task.createTime)],
          ['Due', !task.endTime && when(task.runTime)],
          ['Expires', when(spec.expireTime)],
          ['Finished', when(task.endTime)],
          ['Retained until', when(task.forgetTime)],
          ['Edited', edits > 0 && some(edits, 'time')],
          ['Schedule', schedule && <a href={href('schedules', schedule)}>{schedule}</a>],
          ['Rerun of', rerunOf && <a href={taskHref(rerunOf)}>{rerunOf}</a>],
          ['Headers', pairs(shownHeaders)],
        ]}
      />
      <Copyable text={command(task.isWorkflow ? 'workflow get' : 'task get', [task.taskId])} />
    </Card>
  );
}

function Contents({ task }: { task: Task }) {
  const { taskId = '', spec = {} } = task;
  const state = stateOf(task.state);
  const without = (text: string) => (
    <Card title="Payload">
      <p class="muted">{text}</p>
    </Card>
  );
  if (task.withheld) return without('Viewing the payload and result requires the read-payloads permission.');
  const open = (
    <a href={`tasks/${encodeURIComponent(taskId)}/result`} target="_blank" rel="noreferrer">
      Open
    </a>
  );
  // A Celery task has its own card for the payload, and its checkpoint is only the worker's start marker.
  const celery = isCeleryTask(task);
  const unavailable = task.resultContentType === 'application/vnd.penstock.unavailable';
  return (
    <>
      {unavailable && (
        <Card title="Result">
          <p class="muted">The task completed, but its result is unavailable. See the task's log.</p>
        </Card>
      )}
      {state === 'completed' && !unavailable && (
        <Content
          title="Result"
          base64={task.result}
          contentType={task.resultContentType}
          fileName={`${taskId}.result`}
          tools={open}
        />
      )}
      {(state === 'completed' || state === 'cancelled') && !task.inputKept ? (
        <Card title="Payload">
          <p class="muted">
            The payload was not retained, because payloads can hold secrets. To search, view and rerun the tasks that
            finish from now on, enable "Keep input" in the <a href={queueHref(spec.queue)}>queue's settings</a>:
          </p>
          <Copyable text={command('queue update', [spec.queue], { 'keep-input': 'yes' })} />
        </Card>
      ) : (
        !celery && (
          <Content
            title="Payload"
            base64={spec.payload}
            contentType={spec.contentType}
            fileName={`${taskId}.payload`}
          />
        )
      )}
      {task.checkpoint && !celery && (
        <Content title="Checkpoint" base64={task.checkpoint} fileName={`${taskId}.checkpoint`} />
      )}
    </>
  );
}

export function OneTask({ id }: { id: string }) {
  const story = useLoad<Story>({ load: (turn) => readStory(id, turn), every: pollFor }, [id]);
  const task = story.data?.task;
  const above = task?.isWorkflow
    ? { href: href('workflows'), text: 'Workflows' }
    : { href: tasksHref({ queue: task?.spec?.queue }), text: 'Tasks' };
  const badges = task && (
    <>
      <StateBadge state={stateOf(task.state)} />
      {task.snoozed && <Badge tone="plain">snoozed</Badge>}
      <Badge tone="plain">{task.spec?.type}</Badge>
    </>
  );
  return (
    <>
      <Heading title={id} above={above} badges={badges}>
        {task && <Actions of={taskActions(task, story.data?.workflow, story.data?.why)} />}
      </Heading>
      {story.error?.code === 'not_found' ? (
        <div class="card">
          <Empty title="Task not found">
            {canBeOutboxUid(id)
              ? sentence(story.error.message)
              : 'The task may have been deleted, or its retention period may have expired.'}
          </Empty>
        </div>
      ) : (
        <Loading of={story}>
          {({ task, why, workflow }) => (
            <>
              {task.spec?.parent && (
                <p>
                  <ParentLink parent={task.spec.parent} />
                </p>
              )}
              {task.stop && <Stopped stop={task.stop} />}
              {task.failingStep && !task.endTime && <FailingStep failure={task.failingStep} ended={false} />}
              {task.state === 'TASK_STATE_BLOCKED' ? (
                <Blocked {...{ task, why, workflow }} />
              ) : (
                why && task.state !== 'TASK_STATE_RUNNING' && <Waits task={task} why={why} />
              )}
              {task.state === 'TASK_STATE_RUNNING' && <Runs task={task} why={why} />}
              {task.state === 'TASK_STATE_DEAD' && <Dead task={task} />}
              {task.failingStep && task.endTime && <FailingStep failure={task.failingStep} ended />}
              {task.cancelReason && <Note tone="plain">{sentence(`Cancellation reason: ${task.cancelReason}`)}</Note>}
              {workflow && <WorkflowView task={task} workflow={workflow} />}
              <div class="columns uneven">
                <div class="stack">
                  {isCeleryTask(task) && !task.withheld && <CeleryMessage key={task.taskId} task={task} />}
                  <Output task={task} />
                  {!workflow?.graph && <Attempts task={task} />}
                  {(workflow ? !workflow.graph : !!task.attempt) && <Log task={task} />}
                  <Files task={task} />
                  <Contents task={task} />
                  <TaskCache spec={task.spec} explanation={why?.cache} />
                </div>
                <Details task={task} workflow={workflow} />
              </div>
            </>
          )}
        </Loading>
      )}
    </>
  );
}
