// An application's worker module, for the tests of sandboxes and of the worker command.
import { AsyncLocalStorage } from 'node:async_hooks';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeSync } from 'node:fs';
import { currentTask, RejectError, RetryError, Worker, type TaskContext } from '../../src/index';

const { WORKER_OPTIONS = '{}', BROKEN_FILE = '' } = process.env;
if (existsSync(BROKEN_FILE)) throw new Error('the module is broken');

if (process.env['EXIT_ON_SIGTERM']) process.once('SIGTERM', () => process.exit(1));

const say = (line: string): number => writeSync(2, `${line}\n`);
const block = (): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
const tenant = new AsyncLocalStorage<string | undefined>();
let started = false;

export const worker = new Worker({
  queues: ['default'],
  drainGrace: 0,
  enqueueMiddleware: [(tasks, next) => next(tasks.map((task) => ({ ...task, group: tenant.getStore() })))],
  ...JSON.parse(WORKER_OPTIONS),
});
worker.on('start', () => (started = true)).on('stop', () => say(`stopped ${process.pid}`));
worker.on('dead', (_, error) => say(`dead: ${error.name}`));
worker.on('failed', (_, error) => say(`reject=${error instanceof RejectError} retry=${error instanceof RetryError}`));
worker.use((task, next) => tenant.run(task.headers['tenant'], next));
worker.handle('hang', () => new Promise(() => setInterval(() => undefined, 1000)), { concurrency: 5 });
worker.handle('block', block);

const sandboxed: Record<string, (payload: string, task: TaskContext) => unknown> = {
  pid: () => process.pid,
  describe: (_, task) => {
    process.send!('a message of the application');
    task.log('from the child');
    task.saveCheckpoint('saved');
    if (task.attempt === 1) throw new RetryError('again', { delay: 0 });
    task.enqueue('follow-ups', 'next');
    const setup = { started, title: process.title, signalHandlers: process.listenerCount('SIGTERM') };
    return { ...setup, tenant: tenant.getStore(), id: currentTask()!.id, checkpoint: String(task.checkpoint) };
  },
  signalled: async () => {
    for (const signal of ['SIGTERM', 'SIGINT']) process.kill(process.pid, signal);
    const handled = once(process, 'SIGUSR2');
    process.kill(process.pid, 'SIGUSR2');
    await handled;
    return 'survived';
  },
  stuckStep: (_, { step }) =>
    step.run('a', () => new Promise(() => undefined), { timeout: 1 }).catch(() => process.pid),
  exit: () => process.exit(3),
  uncaught: () => new Promise(() => setImmediate(() => JSON.parse('{'))),
  throw: () => Promise.reject(new RangeError('too far')),
  reject: () => Promise.reject(new (class Declined extends RejectError {})('no funds')),
  spawn: async (mode, { signal }) => {
    say(`${mode} ${process.pid} ${spawn('sleep', ['600']).pid}`);
    await (mode === 'blocks' ? block() : once(signal, 'abort'));
    signal.throwIfAborted();
  },
};
if (process.env['SANDBOXED']) {
  for (const [type, handler] of Object.entries(sandboxed)) worker.handle(type, handler, { sandboxed: true });
}
