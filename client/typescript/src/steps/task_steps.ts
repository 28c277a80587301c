// Implements `task.step` for one run.
import { invalidField, shown } from '../errors';
import type * as api from '../gen/messages';
import { checkOptions } from '../options';
import { decodeValue, encodeValue } from '../payload';
import * as shapes from '../shapes';
import { toDelay, type Span } from '../span';
import type { PreparedTask } from '../task_definition';
import { specOf } from '../task_spec';
import { performance } from '../timers';
import { noBytes } from '../wire';
import type { ContextLinks } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';
import { checkStepName, childTask, type ChildTarget } from '../workflows/child';
import type { ChildOptions } from '../workflows/types';
import { ChildFailed, encodeError, isControlError, restoreError } from './errors';
import { FanOut, needsItems } from './fan_out';
import { Journal } from './journal';
import { mapResults } from './map_results';
import { ApplicationError, Scheduler } from './scheduler';
import type { Items, MapOptions, MapResults, Signal, SignalWaitOptions } from './types';

export class TaskSteps {
  readonly scheduler: Scheduler;
  private readonly journal: Journal;
  private readonly names = new Set<string>();

  constructor(
    private readonly task: TaskContext,
    private readonly links: ContextLinks,
  ) {
    this.journal = new Journal(task);
    this.scheduler = new Scheduler(task, this.journal);
  }

  run(name: string, body: () => unknown): Promise<unknown> {
    const apply = async (): Promise<api.Step> => {
      if (typeof body !== 'function') throw invalidField('body', `must be a function, got ${shown(body)}`);
      const start = performance.now();
      let value: unknown;
      try {
        value = await body();
      } catch (cause) {
        if (!this.task.signal.aborted && !isControlError(cause)) {
          const duration = Math.round(performance.now() - start);
          this.scheduler.deferFailure(name, { run: { error: encodeError(cause), duration } });
        }
        throw new ApplicationError('the step body threw', { cause });
      }
      const result = this.encodeResult(value);
      const step = await this.journal.apply(name, { run: { result, duration: Math.round(performance.now() - start) } });
      return step.resultOmitted ? { ...step, result, resultOmitted: false } : step;
    };
    return this.start(
      name,
      'run',
      () => apply,
      (step) => this.resultOf(step),
    );
  }

  sleep(name: string, duration: Span): Promise<void> {
    const prepare = (): Apply => this.applying(name, { sleep: toDelay(duration, 'duration') });
    return this.start(name, 'sleep', prepare, () => Promise.resolve());
  }

  waitForSignal(name: string, options: SignalWaitOptions = {}): Promise<Signal | undefined> {
    const prepare = (): Apply => {
      checkOptions(options, ['signalName', 'timeout']);
      const timeout = options.timeout === undefined ? undefined : toDelay(options.timeout, 'timeout');
      return this.applying(name, { signal: { name: options.signalName ?? name, timeout } });
    };
    return this.start(name, 'signal', prepare, async (step) =>
      step.timedOut ? undefined : { value: await this.resultOf(step), sender: step.sender },
    );
  }

  call(name: string, target: string | PreparedTask, payload?: unknown, options?: ChildOptions): Promise<unknown> {
    const prepare = (): Apply => {
      if (typeof target !== 'string' && (payload !== undefined || options !== undefined)) {
        throw invalidField('options', 'pass the payload and options to definition.with(payload, options)');
      }
      const child = typeof target === 'string' ? childTask(target, payload, options ?? {}, this.task.queue) : target;
      return this.applying(name, { call: specOf(child, this.links.codecs) });
    };
    return this.start(name, 'call', prepare, (step) => this.resultOf(step));
  }

  map(name: string, target: ChildTarget, items: Items<unknown>, options: MapOptions = {}): MapResults<unknown, null> {
    const prepare = (): Apply => {
      checkOptions(options, { ...shapes.childOptions, maxFailures: true });
      const { maxFailures, ...rest } = options;
      const child = childTask(target, undefined, rest, this.task.queue);
      const { codecs, limits } = this.links;
      const specOfItem = (payload: unknown): api.TaskSpecInit => specOf({ ...child, payload }, codecs);
      const settings = { name, maxFailures, messageBytesMax: limits.message, specOf: specOfItem };
      return (stored) => new FanOut(this.journal, stored, settings).send(items);
    };
    const ended = this.start(name, 'map', prepare, (step) => Promise.resolve(step));
    return mapResults(() => this.pages(ended));
  }

  /** `prepare` checks and encodes the arguments immediately, because the caller may modify them afterwards. */
  private start<Value>(
    name: string,
    kind: api.StepKind,
    prepare: () => Apply,
    read: (step: api.Step) => Promise<Value>,
  ): Promise<Value> {
    const begin = async (): Promise<api.Step> => {
      checkStepName(name, this.names);
      this.names.add(name);
      const apply = prepare();
      const stored = await this.journal.find(name, kind);
      this.scheduler.checkRunning();
      if (stored !== undefined && !(kind === 'map' && needsItems(stored))) return stored;
      const step = await apply(stored);
      if (step.state !== 'running') this.scheduler.invalidateWaits();
      return step;
    };
    return this.scheduler.start(typeof name === 'string' ? name : shown(name), begin, (step) => {
      if (step.state === 'completed') return read(step);
      if (kind !== 'run') return Promise.reject(failureOf(name, step));
      return Promise.reject(new ApplicationError('the step body threw', { cause: restoreError(step.error) }));
    });
  }

  private applying(name: string, action: api.ApplyStepRequestInit): Apply {
    return () => this.journal.apply(name, action);
  }

  private async *pages(ended: Promise<api.Step>): AsyncIterable<unknown[]> {
    const step = await ended;
    let offset = 0;
    const read = async (): Promise<unknown[]> => {
      const { children, nextOffset } = await this.journal.results(step.name, offset);
      offset = nextOffset;
      return children.map((child) =>
        child.state === 'completed' ? this.decode(step, child.result) : failureOf(step.name, child),
      );
    };
    do yield await this.scheduler.start(step.name, () => Promise.resolve(step), read);
    while (offset !== 0);
  }

  private encodeResult(value: unknown): api.StepValue {
    const { bytes = '', contentType = '' } = encodeValue(value, undefined, 'result');
    const data = Buffer.from(bytes);
    const max = this.links.limits.result;
    if (data.length <= max) return { data, contentType };
    throw invalidField(
      'result',
      `must be at most ${max} bytes, got ${data.length}; store it elsewhere and return a reference`,
    );
  }

  private async resultOf(step: api.Step): Promise<unknown> {
    return this.decode(step, await this.journal.result(step));
  }

  private decode({ kind, type }: api.Step, value: api.StepValue | undefined): unknown {
    const codec = kind === 'signal' ? undefined : this.links.codecs?.[type]?.result;
    return decodeValue(value?.data ?? noBytes, value?.contentType ?? '', codec, 'result');
  }
}

/** Stores a step, or the rest of a partly stored fan-out. */
type Apply = (stored: api.Step | undefined) => Promise<api.Step>;

function failureOf(name: string, { taskId, error, state }: api.Step | api.StepChild): ChildFailed {
  return new ChildFailed(name, taskId, error ?? { type: '', message: `the step is ${state}`, detail: '' });
}
