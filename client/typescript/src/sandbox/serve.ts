// The inside of a sandbox process: runs the worker's handlers, one task at a time.
import { EventEmitter, once } from 'node:events';
import { PenstockError } from '../errors';
import { untilAborted } from '../files/calls';
import { Writer } from '../wire';
import { reportError, toError } from '../worker/error_report';
import { Executor } from '../worker/executor';
import { writeOutcome } from '../worker/outcome_bytes';
import type { ContextLinks } from '../worker/protocol';
import type { Registry } from '../worker/registry';
import type { Settings } from '../worker/settings';
import { TaskContext } from '../worker/task_context';
import type { Envelope, FromChild, RelayedCall, ToChild } from './protocol';

/** The worker is gone, so nothing else would end the programs that handlers have started. */
function killOwnGroup(): void {
  process.kill(process.platform === 'win32' ? process.pid : -process.pid, 'SIGKILL');
}

function send(message: FromChild): void {
  process.send!({ penstock: message }, (error: Error | null) => error && killOwnGroup());
}

const responses = new EventEmitter();
let lastCall = 0;

async function relay<Response>(call: RelayedCall): Promise<Response> {
  const id = ++lastCall;
  send({ kind: 'call', id, call });
  const [{ response, error }] = (await once(responses, String(id))) as [Extract<ToChild, { kind: 'response' }>];
  if (error !== undefined) throw new PenstockError(error.code, error.message, error);
  return response as Response;
}

export async function serveSandbox(registry: Registry, { codecs, enqueueMiddleware, logger }: Settings): Promise<void> {
  const executor = new Executor(registry, codecs);
  let current: TaskContext | undefined;
  let isDraining = false;
  const run = ({ delivery, index, limits, draining, isDurable }: Extract<ToChild, { kind: 'run' }>): void => {
    const links: ContextLinks = {
      tell: (report) => send({ kind: 'report', report }),
      limits,
      get draining() {
        return draining || isDraining;
      },
      codecs,
      enqueueMiddleware,
      logger,
      steps: { send: (step) => relay({ step }) },
      reports: { emit: (output) => relay({ output }), reportCost: (cost) => relay({ cost }) },
      files: (file, request, signal) => untilAborted(relay({ file, request }), signal),
    };
    current = new TaskContext(delivery, index, links);
    if (isDurable) executor.durableTypes.add(current.type);
    executor.run(current, (task, returned, value) => {
      current = undefined;
      task.end();
      const w = new Writer();
      const { kind, error } = writeOutcome(w, task, returned, value, links);
      send({
        kind: 'finished',
        bytes: w.written(),
        outcomeKind: kind,
        error: error && reportError(error),
        hasStuckStep: Boolean(task.scheduler?.stuckBodies.size),
        isDurable: executor.durableTypes.has(task.type),
        residentBytes: process.memoryUsage.rss(),
      });
    });
  };
  const stop = async (): Promise<void> => {
    await registry.hooks.stop((error) => logger.error({ err: toError(reportError(error)) }, 'a stop hook threw'));
    process.exit(0);
  };
  process.on('disconnect', killOwnGroup);
  process.on('message', (envelope) => {
    const message = (envelope as Envelope<ToChild>)?.penstock;
    if (message?.kind === 'run') run(message);
    else if (message?.kind === 'cancel') current?.cancel(message.reason);
    else if (message?.kind === 'response') responses.emit(String(message.id), message);
    else if (message?.kind === 'stop') void stop();
    else if (message?.kind === 'drain') isDraining = true;
  });
  await registry.hooks.start();
  send({ kind: 'ready', types: [...registry.handlers.keys()], middleware: registry.middleware.length });
}
