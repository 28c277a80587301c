// A sandbox process as the worker sees it. It leads a process group, which is killed when it exits.
import { spawn, type ChildProcess } from 'node:child_process';
import type { PenstockError } from '../errors';
import { abortTimeout } from '../files/calls';
import { countItems } from '../output/sizes';
import { clearTimeout, setTimeout } from '../timers';
import type { Logger } from '../worker/logger';
import type { ContextLinks } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';
import { sandboxArguments } from './bootstrap';
import type { Envelope, Finished, FromChild, Ready, RelayedCall, ToChild } from './protocol';

const hasProcessGroups = process.platform !== 'win32';
const loadTimeout = 60_000;
const stopTimeout = 10_000;

export class SandboxError extends Error {
  override readonly name: string = 'SandboxError';
}

export class Child {
  /** Resolves once the module is loaded and the start hooks have run. */
  readonly ready: Promise<Ready>;
  /** Resolves with the cause of its end. */
  readonly closed: Promise<SandboxError>;
  tasks = 0;
  exited = false;
  private readonly process: ChildProcess;
  private pending: { resolve: (message: FromChild) => void; reject: (error: Error) => void } | undefined;
  private links: ContextLinks | undefined;
  private task: TaskContext | undefined;
  /** Undefined unless a handler that has emitted is running. The process may have buffered further items. */
  private itemsInFlight: number | undefined;
  private killTimer: NodeJS.Timeout | undefined;
  private problem: string | undefined;

  constructor(
    module: string,
    private readonly logger: Logger,
  ) {
    // Under `node --watch` this variable makes a process report its imports to its parent.
    const env = { ...process.env, WATCH_REPORT_DEPENDENCIES: undefined };
    this.process = spawn(process.execPath, sandboxArguments(module), {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      serialization: 'advanced',
      detached: hasProcessGroups,
      env,
    });
    this.process.on('message', (envelope) => this.onMessage((envelope as Envelope<FromChild>)?.penstock));
    this.process.on('error', (error) => this.killAfter(0, (this.problem ??= error.message)));
    this.process.once('exit', () => {
      this.kill();
      this.exited = true;
    });
    this.closed = new Promise((resolve) => {
      this.process.once('close', (code, signal) => {
        clearTimeout(this.killTimer);
        const how = signal === null ? `exited with code ${code}` : `was killed by ${signal}`;
        const error = new SandboxError(
          `the sandbox process ${how}${this.problem === undefined ? '' : `: ${this.problem}`}`,
        );
        this.logLostOutput();
        this.pending?.reject(error);
        resolve(error);
      });
    });
    this.killAfter(loadTimeout, `it did not load ${module} within ${loadTimeout / 1000} s`);
    this.ready = this.response().finally(() => clearTimeout(this.killTimer)) as Promise<Ready>;
  }

  /** Rejects if the process ends first. */
  run(task: TaskContext, message: Extract<ToChild, { kind: 'run' }>, links: ContextLinks): Promise<Finished> {
    this.tasks++;
    this.task = task;
    this.links = links;
    this.send(message);
    return this.response().finally(() => (this.itemsInFlight = undefined)) as Promise<Finished>;
  }

  send(message: ToChild): void {
    this.process.send({ penstock: message });
  }

  /** Lets the process run its stop hooks and exit. */
  stop(): void {
    this.send({ kind: 'stop' });
    this.killAfter(stopTimeout, 'its stop hooks did not return');
  }

  killAfter(delay: number, problem: string): void {
    clearTimeout(this.killTimer);
    if (this.exited) return;
    this.killTimer = setTimeout(() => {
      this.problem ??= problem;
      this.kill();
    }, delay);
  }

  kill(): void {
    const { pid } = this.process;
    if (pid === undefined || this.exited) return;
    try {
      process.kill(hasProcessGroups ? -pid : pid, 'SIGKILL');
    } catch (err) {
      const isEmpty = (err as NodeJS.ErrnoException).code === 'ESRCH';
      if (!isEmpty) this.logger.warn({ err }, `cannot kill the sandbox process group ${pid}`);
    }
  }

  private response(): Promise<FromChild> {
    return new Promise((resolve, reject) => {
      this.pending = { resolve, reject };
      if (this.exited) void this.closed.then(reject);
    });
  }

  private onMessage(message: FromChild | undefined): void {
    if (message?.kind === 'report') this.links?.tell(message.report);
    else if (message?.kind === 'call') void this.relay(message.id, message.call);
    // The application's own handler of uncaught errors may keep the process alive, with a task that never ends.
    else if (message?.kind === 'crash') this.killAfter(1000, (this.problem = message.text));
    else if (message !== undefined) this.pending?.resolve(message);
  }

  private async relay(id: number, call: RelayedCall): Promise<void> {
    const result = await this.forward(call).then(
      (response) => ({ response }),
      (error: unknown) => {
        const { code, message, field, limit } = error as PenstockError;
        return { error: { code, message, field, limit } };
      },
    );
    if (this.process.connected) this.send({ kind: 'response', id, ...result });
  }

  private async forward(call: RelayedCall): Promise<unknown> {
    if ('step' in call) return this.task!.sendStep(call.step);
    const { reports, files } = this.links!;
    if ('file' in call)
      return files(
        call.file,
        call.request,
        call.file === 'abort' ? AbortSignal.timeout(abortTimeout) : this.task!.signal,
      );
    if ('cost' in call) return reports.reportCost(call.cost);
    this.itemsInFlight = countItems(call.output.writes ?? []);
    const result = await reports.emit(call.output);
    this.itemsInFlight &&= 0;
    return result;
  }

  private logLostOutput(): void {
    if (this.itemsInFlight === undefined) return;
    const [taskId, items] = [this.task!.id, this.itemsInFlight];
    const message = `task ${taskId}: its sandbox process has ended; discarding ${items} unconfirmed output items, and any that it had not passed on`;
    this.logger.warn({ taskId, items }, message);
  }

  /** Before it is ready, this means that the signal came while Node.js itself was starting. */
  get terminated(): boolean {
    return this.process.signalCode === 'SIGTERM';
  }

  /** It can take another task. */
  get healthy(): boolean {
    return !this.exited && this.problem === undefined;
  }
}
