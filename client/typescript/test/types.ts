// What TypeScript accepts and refuses: `tsc` checks this file, and nobody runs it.
import type * as penstock from '../src/index';
import { defineTask, Workflow, type Client, type StepRef, type TaskContext, type Worker } from '../src/index';

interface Tasks {
  'mail.welcome': { payload: { to: string }; result: { sent: boolean } };
  'mail.clean': { payload: undefined; result: number };
}

export async function typed(client: Client<Tasks>, worker: Worker<Tasks>): Promise<void> {
  const { sent } = await (await client.enqueue('mail', 'mail.welcome', { to: 'ada' }, { delay: '1m' })).result();
  sent satisfies boolean;
  await client.enqueue('mail', 'mail.clean');
  await client.enqueueMany([{ queue: 'mail', type: 'mail.welcome', payload: { to: 'ada' } }]);
  worker.handle('mail.welcome', ({ to }) => ({ sent: to === 'ada' }));
  worker.handle('mail.welcome', (_, task) => {
    task.enqueue('mail', 'mail.welcome', { to: 'bea' });
    return { sent: true };
  });

  // @ts-expect-error -- no such type
  await client.enqueue('mail', 'mail.welcom', { to: 'ada' });
  // @ts-expect-error -- another payload
  await client.enqueue('mail', 'mail.welcome', { too: 'ada' });
  // @ts-expect-error -- no payload
  await client.enqueue('mail', 'mail.welcome');
  // @ts-expect-error -- another payload
  await client.enqueueMany([{ queue: 'mail', type: 'mail.welcome', payload: 5 }]);
  // @ts-expect-error -- no such option
  await client.enqueue('mail', 'mail.clean', undefined, { dely: '1m' });
  // @ts-expect-error -- another result
  worker.handle('mail.welcome', () => ({ sent: 'yes' }));
  // @ts-expect-error -- no such type
  worker.handle('mail.goodbye', () => undefined);
}

export async function untyped(client: Client, worker: Worker): Promise<void> {
  const task = await client.enqueue('mail', 'anything', { at: new Date() });
  const result = (await task.result()) as { sent: boolean };
  result.sent satisfies boolean;
  worker.handle('anything', async ({ to }) => ({ sent: to as string }));
}

const listUsers = defineTask<{ limit: number }, string[]>('mail', 'users.list');

export async function steps(task: TaskContext<Tasks>, plain: TaskContext): Promise<void> {
  const { step } = task;
  task satisfies TaskContext;
  plain satisfies TaskContext<Tasks>;
  (await step.call('a', 'mail.clean')) satisfies number;
  (await step.call('a', listUsers.with({ limit: 1 }))) satisfies string[];
  (await step.map('a', listUsers, [{ limit: 1 }])) satisfies string[][];
  (await step.waitForSignal<number>('a')).value satisfies number;

  // @ts-expect-error -- it may time out
  (await step.waitForSignal<number>('a', { timeout: '1d' })).value satisfies number;
  // @ts-expect-error -- a tolerated failure is null
  (await step.map('a', listUsers, [], { maxFailures: 1 })) satisfies string[][];
  // @ts-expect-error -- another payload
  await step.map('a', 'mail.welcome', ['ada']);
  // @ts-expect-error -- no payload
  await step.call('a', 'mail.welcome');
}

export async function graphs(client: Client<Tasks>): Promise<void> {
  const flow = new Workflow<Tasks, { to: string }>('a', { queue: 'mail' });
  const limit = flow.add('a', 'mail.clean');
  const users = flow.add('a', listUsers, { limit });
  const output = flow.map('a', 'mail.welcome', users, { payload: (to) => ({ to }) });
  (await (await client.enqueueWorkflow(flow, { input: { to: 'ada' }, output })).result()) satisfies { sent: boolean }[];
  flow.add('a', flow.define({ output: limit }), flow.input) satisfies StepRef<number>;
  flow.add('a', defineTask('mail', 'nothing'));
  const optional = flow.add('a', 'mail.clean', undefined, { allowFailure: true });

  flow.add('a', 'mail.welcome', { to: flow.input.field('to') });
  flow satisfies Workflow<Tasks>;
  // @ts-expect-error -- the input has no such field
  flow.input.field('from');
  // @ts-expect-error -- the field has another type
  flow.add('a', listUsers, { limit: flow.input.field('to') });
  // @ts-expect-error -- a tolerated failure is null
  flow.add('a', listUsers, { limit: optional });
  // @ts-expect-error -- another result
  flow.add('a', 'mail.welcome', { to: limit });
  // @ts-expect-error -- another result
  flow.add('a', 'mail.welcome', limit);
  // @ts-expect-error -- the elements are not payloads
  flow.map('a', 'mail.welcome', users);
  // @ts-expect-error -- no such type
  flow.add('a', 'mail.goodbye');
  // @ts-expect-error -- no input
  await client.enqueueWorkflow(flow);
}

type WithCost =
  | penstock.TaskOptions
  | penstock.EnqueueOptions
  | penstock.NewTask
  | penstock.PreparedTask
  | penstock.TaskChange
  | penstock.ChildOptions
  | penstock.MapOptions
  | penstock.WorkflowRunOptions
  | penstock.NewSchedule['task']
  | penstock.TaskDefinition['options']
  | Parameters<penstock.EnqueueMiddleware>[0][number];

export const readCost = ({ cost = 1 }: WithCost): number => cost;

export const forward = <Types extends penstock.TaskMap<Types>>(
  client: Client<Types>,
  tasks: penstock.NewTask<Types>[],
): Promise<unknown> => client.enqueueMany(tasks);

export async function namedCosts(client: Client<Tasks>, context: TaskContext<Tasks>): Promise<void> {
  const cost = { tokens: 1 };
  const task = { queue: 'mail', type: 'mail.clean', cost } as const;
  defineTask('mail', 'a', { cost }).with(undefined, { cost });
  await client.update(await client.enqueue('mail', 'mail.clean', undefined, { cost }), { cost });
  await client.enqueueMany([task]);
  await client.enqueueOrSpool(task);
  await client.schedules.upsert('a', { times: { interval: '1d' }, task });
  context.enqueue('mail', 'mail.clean', undefined, { cost });
  await context.step.call('a', 'mail.clean', undefined, { cost });
  (await context.step.map('a', listUsers, [], { cost })) satisfies string[][];
  new Workflow<Tasks>('a', { queue: 'mail' }).add('a', 'mail.clean', undefined, { cost });
  // @ts-expect-error -- an amount is a number
  defineTask('mail', 'a', { cost: { tokens: '1' } });
}

// Test doubles have only the members that these types had when they were released.
export const fakeSteps = (rest: Pick<penstock.Steps, 'sleep' | 'waitForSignal' | 'call' | 'map'>): penstock.Steps => ({
  ...rest,
  run: async (_, body) => body(),
});
export const fakeStatus = (status: Omit<penstock.StepStatus, 'winner' | 'attempts' | 'handled'>): penstock.StepStatus =>
  status;
