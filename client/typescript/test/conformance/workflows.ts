// Runs the kit's scripts of durable steps, and builds its graphs.
import { setTimeout } from 'node:timers/promises';
import { ChildFailed, RetryError, StepInterrupted, Workflow, type StepRef, type TaskContext } from '../../src/index';
import { filesOf, sourceOf, type StepValues } from './files';
import { fromKit } from './json';

type Request = any;
type Emit = (event: string, step: string) => void;

const millis = (seconds: number | undefined): number | undefined => seconds && seconds * 1000;

const stepValues = new WeakMap<TaskContext, StepValues>();

export async function runSteps(task: TaskContext, script: Request[], emit: Emit): Promise<unknown[]> {
  const values: unknown[] = [];
  if (!stepValues.has(task)) stepValues.set(task, new Map());
  for (const each of script) {
    try {
      const value = await runStep(task, each, emit);
      stepValues.get(task)!.set(each.run ?? each.call, value);
      values.push(value ?? null);
    } catch (error) {
      if (each.catch === 'all') values.push('caught');
      else if (each.catch === 'child_failed' && error instanceof ChildFailed) values.push(error.message);
      else if (each.catch === 'interrupted' && error instanceof StepInterrupted) values.push('interrupted');
      else throw error;
    }
  }
  return values;
}

async function runStep(task: TaskContext, r: Request, emit: Emit): Promise<unknown> {
  if ('emit' in r) return task.emit(r.emit);
  if ('report_cost' in r) return task.reportCost(r.report_cost);
  if ('raise' in r) throw new Error(r.raise);
  const { step } = task;
  if ('parallel' in r) return Promise.all(r.parallel.map((branch: Request[]) => runSteps(task, branch, emit)));
  if ('patched' in r) return runSteps(task, ((await step.patched(r.patched)) ? r.then : r.else) ?? [], emit);
  if ('sleep' in r) return step.sleep(r.sleep, millis(r.seconds)!);
  if ('signal' in r) {
    const signal = await step.waitForSignal(r.signal, { signalName: r.name, timeout: millis(r.timeout) });
    return signal ? signal.value : 'timed out';
  }
  if ('run' in r) return runBody(task, r, emit);
  const { type, json, ...options } = fromKit(r.task) as Request;
  options.files = filesOf(options.files, stepValues.get(task));
  if ('call' in r) return step.call(r.call, type as string, json, options);
  const values: unknown[] = [];
  const results = step.map(r.map, type as string, itemsOf(r), { ...options, maxFailures: r.max_failures });
  for await (const result of results.settled())
    values.push(result.status === 'rejected' ? 'failed' : (result.value ?? null));
  return values;
}

function runBody(task: TaskContext, r: Request, emit: Emit): Promise<unknown> {
  let failures = r.failures ?? Infinity;
  const body = async (): Promise<unknown> => {
    for (const value of r.emits ?? []) await task.emit(value);
    if (r.costs) task.reportCost(r.costs);
    const attached = r.attach && (await task.attach(r.attach.name, sourceOf(fromKit(r.attach), stepValues.get(task))));
    emit('step', r.run);
    if (r.seconds) await setTimeout(millis(r.seconds));
    if (!r.error || failures-- <= 0) return attached ?? r.json;
    if (r.retry_after === undefined && r.cool === undefined) throw new Error(r.error);
    throw new RetryError(r.error, { delay: millis(r.retry_after), cool: r.cool });
  };
  const backoff = millis(r.backoff);
  return task.step.run(r.run, body, {
    maxAttempts: r.max_attempts,
    retryPolicy: { initialBackoff: backoff, maxBackoff: backoff },
    timeout: millis(r.timeout),
    cost: r.cost,
  });
}

function* itemsOf(r: Request): Iterable<unknown> {
  if (r.items) yield* r.items;
  else for (let i = 0; i < r.count; i++) yield r.json ?? i;
}

/** `task` has been through `fromKit`, which leaves its graph as it is. */
export function buildWorkflow(task: Request): {
  flow: Workflow;
  input: Request;
  output: StepRef | undefined;
  files: Request;
} {
  const { workflow, json, files, ...options } = task;
  const flow = new Workflow(workflow.name, { ...options, failFast: workflow.fail_fast });
  const refs: Record<string, StepRef<any>> = { $input: flow.input, $error: flow.error };
  for (const [source] of JSON.stringify(workflow.steps).matchAll(/\$input(\.\w+)+/g)) {
    const path = source.split('.').slice(1);
    refs[source] = path.reduce((ref, name) => ref.field(name), flow.input);
  }
  for (const step of workflow.steps) refs[step.name] = addStep(flow, step, refs, task.queue);
  return { flow, input: json, output: refs[workflow.output], files: filesOf(files) };
}

function addStep(flow: Workflow, r: Request, refs: Record<string, StepRef<any>>, queue: string): StepRef {
  const order = { dependsOn: r.depends_on?.map((name: string) => refs[name]), when: r.when };
  if ('sleep' in r) return flow.sleep(r.name, millis(r.sleep)!, order);
  const policy = { ...order, allowFailure: r.allow_failure };
  if ('signal' in r) return flow.waitForSignal(r.name, { ...policy, signalName: r.signal, timeout: millis(r.timeout) });
  const { type, workflow, json, ...options } = fromKit(r.task) as Request;
  options.files = filesOf(options.files);
  options.filesFrom = r.files_from?.map((name: string) => refs[name]);
  const nested = workflow && buildWorkflow({ workflow, queue });
  const target = nested ? nested.flow.define({ output: nested.output }) : type;
  const payload = (item?: StepRef): Request => {
    const refOf = (source: unknown): unknown => (source === '$item' ? item : refs[source as string]);
    if (r.inputs === undefined) return refOf(r.input) ?? item ?? json;
    return {
      ...json,
      ...Object.fromEntries(Object.entries(r.inputs).map(([field, source]) => [field, refOf(source)])),
    };
  };
  if (r.for_each === undefined) return flow.add(r.name, target, payload(), { ...options, ...policy });
  return flow.map(r.name, target, refs[r.for_each]!, { ...options, ...policy, payload, maxFailures: r.max_failures });
}
