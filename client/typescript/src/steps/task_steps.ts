// Implements `task.step` for one run.
import { checkFanOutKey } from '../cache/policy';
import { invalidField, shown } from '../errors';
import type * as api from '../gen/messages';
import { checkOptions, isRecord } from '../options';
import * as shapes from '../shapes';
import { toDelay, type Span } from '../span';
import type { PreparedTask } from '../task_definition';
import type { ContextLinks } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';
import { checkStepName, childTask, type ChildTarget } from '../workflows/child';
import type { ChildOptions } from '../workflows/types';
import { prepareChild, type PreparedChild } from './children';
import { ChildFailed, mismatch } from './errors';
import { FanOut } from './fan_out';
import { mapResults } from './map_results';
import { ApplicationError, type Action, type Operation } from './operation';
import { decodeResult, decodeSignal } from './results';
import { RunStep, type Body } from './run_step';
import { Scheduler } from './scheduler';
import type { Items, MapOptions, MapResults, SelectCase, Signal, SignalWaitOptions, StepOptions } from './types';

type Child = [target: string | PreparedTask, payload?: unknown, options?: ChildOptions];
type Request = (operation: Operation) => api.ApplyStepRequestInit | Promise<api.ApplyStepRequestInit>;
type Case = api.ApplyStepRequestSelectCaseInit & { type?: string; spec?: PreparedChild };

const nothing = (): undefined => undefined;

export class TaskSteps {
  readonly scheduler: Scheduler;
  readonly names = new Set<string>();

  constructor(
    private readonly task: TaskContext,
    private readonly links: ContextLinks,
  ) {
    this.scheduler = new Scheduler(task);
  }

  run(name: string, body: Body, options?: StepOptions): Promise<unknown> {
    return this.start(
      name,
      'run',
      () => new RunStep(this.task, this.scheduler.journal, this.links.limits, body, options),
    );
  }

  sleep(name: string, duration: Span): Promise<void> {
    return this.start(name, 'sleep', () => {
      const sleep = toDelay(duration, 'duration');
      return this.action(() => ({ sleep }), nothing);
    });
  }

  waitForSignal(name: string, options: SignalWaitOptions = {}): Promise<Signal | undefined> {
    return this.start(name, 'signal', () => {
      checkOptions(options, ['signalName', 'timeout']);
      const timeout = options.timeout === undefined ? undefined : toDelay(options.timeout, 'timeout');
      const signal = options.signalName ?? name;
      const wait = this.action(
        ({ replaces }) => ({ signal: { name: signal, timeout, replaces } }),
        async (step) => (step.timedOut ? undefined : { value: await this.decode(step), sender: step.sender }),
      );
      const check = ({ state, type }: api.Step): void => {
        if (state === 'running' && type !== signal)
          throw mismatch(name, `it waits for the signal ${type}, but is called with the signal ${signal}`);
      };
      return { ...wait, signal, check };
    });
  }

  patched(name: string): Promise<boolean> {
    return this.scheduler.read(typeof name === 'string' ? name : shown(name), () => {
      checkStepName(name, new Set());
      return this.scheduler.journal.patched(name, this.scheduler.gate.uncalled.size === 0);
    });
  }

  call(name: string, ...child: Child): Promise<unknown> {
    return this.start(name, 'call', () => {
      const spec = this.childSpec(...child);
      return this.action(
        async () => ({ call: await spec() }),
        (step) => this.decode(step, step.type),
      );
    });
  }

  defer(name: string, ...child: Child): Promise<void> {
    return this.start(name, 'defer', () => {
      const spec = this.childSpec(...child);
      return this.action(async () => ({ deferred: await spec() }), nothing);
    });
  }

  select(name: string, given: Record<string, SelectCase>): Promise<unknown> {
    return this.start(name, 'select', () => {
      if (!isRecord(given)) throw invalidField('cases', `must be an object of named cases, got ${shown(given)}`);
      const cases = Object.entries(given).map((entry) => this.caseOf(...entry));
      const request: Request = async () => ({
        select: { cases: await Promise.all(cases.map(async (each) => ({ ...each, call: await each.spec?.() }))) },
      });
      const select = this.action(request, async (step) => {
        const { type } = cases.find((each) => each.name === step.winner)!;
        return { case: step.winner, value: await this.decode(step, type), sender: step.sender };
      });
      return { ...select, size: 1 + cases.length, check: (step) => this.checkCases(step, cases) };
    });
  }

  map(name: string, target: ChildTarget, items: Items<unknown>, options: MapOptions = {}): MapResults<unknown, null> {
    const ended = this.start(name, 'map', () => {
      checkOptions(options, { ...shapes.childOptions, maxFailures: true });
      const { maxFailures, ...rest } = options;
      const child = childTask(target, undefined, rest, this.task.queue);
      checkFanOutKey(child.cache);
      // The caller may reuse its array before the items are read.
      const source = Array.isArray(items) ? items.slice() : items;
      const apply = (operation: Operation): Promise<api.Step> =>
        new FanOut(this.task, this.links, operation, child, maxFailures).send(source);
      return { apply, read: completed };
    });
    return mapResults(() => this.pages(ended));
  }

  private start<Value>(name: string, kind: api.StepKind, prepare: () => Action<Value>): Promise<Value> {
    return this.scheduler.start(typeof name === 'string' ? name : shown(name), kind, () => {
      checkStepName(name, this.names);
      this.names.add(name);
      return prepare();
    });
  }

  /** A step that one request creates, and that the broker ends. */
  private action<Value>(request: Request, read: (step: api.Step) => Value | Promise<Value>): Action<Value> {
    return {
      apply: async (operation) => this.scheduler.journal.apply({ ...operation.header, ...(await request(operation)) }),
      read: (step) => read(completed(step)),
    };
  }

  private childSpec(...[target, payload, options]: Child): PreparedChild {
    if (typeof target !== 'string' && (payload !== undefined || options !== undefined)) {
      throw invalidField('options', 'pass the payload and options to definition.with(payload, options)');
    }
    const child = typeof target === 'string' ? childTask(target, payload, options ?? {}, this.task.queue) : target;
    return prepareChild(this.task, this.links, child);
  }

  private checkCases({ name, state, winner, cases: stored }: api.Step, cases: Case[]): void {
    if (state !== 'pending' && winner !== '' && !cases.some((each) => each.name === winner))
      throw mismatch(name, `its stored winner ${winner} is not one of its cases`);
    const isCalled = (old: api.StepCase): boolean => {
      const each = cases.find(({ name }) => name === old.name);
      if (old.kind === 'signal') return each?.signal === old.type;
      if (old.kind === 'sleep') return each?.sleep !== undefined;
      // Enqueue middleware may have changed the type.
      return each?.type !== undefined && (each.type === old.type || this.task.descendants !== undefined);
    };
    if (state === 'running' && (stored.length !== cases.length || !stored.every(isCalled)))
      throw mismatch(name, `its cases differ from the stored ones (${stored.map((old) => old.name).join(', ')})`);
  }

  private caseOf(name: string, given: SelectCase): Case {
    const field = `cases.${name}`;
    const keys = isRecord(given) ? Object.keys(given) : [];
    if (keys.includes('type'))
      return { name, type: (given as PreparedTask).type, spec: this.childSpec(given as PreparedTask) };
    if (keys.length === 1 && 'signal' in given) return { name, signal: given.signal };
    if (keys.length === 1 && 'after' in given) return { name, sleep: toDelay(given.after, field) };
    throw invalidField(
      field,
      `must be onSignal(name), after(duration) or definition.with(payload), got ${shown(given)}`,
    );
  }

  private async *pages(ended: Promise<api.Step>): AsyncIterable<PromiseSettledResult<unknown>[]> {
    const step = await ended;
    const included = step.results.length === step.children ? { children: step.results, nextOffset: 0 } : undefined;
    const codec = this.links.codecs?.[step.type]?.result;
    let offset = 0;
    const read = async (): Promise<PromiseSettledResult<unknown>[]> => {
      const { children, nextOffset } = included ?? (await this.scheduler.journal.results(step.name, offset));
      offset = nextOffset;
      return children.map((child) =>
        child.state === 'completed'
          ? { status: 'fulfilled', value: decodeResult(step.name, child.result, codec) }
          : { status: 'rejected', reason: failureOf(step.name, child) },
      );
    };
    do yield await this.scheduler.read(step.name, read);
    while (offset !== 0);
  }

  /** The result of a child of this type, or else a signal. */
  private async decode(step: api.Step, type?: string): Promise<unknown> {
    const { result } = await this.scheduler.journal.complete(step);
    return type === undefined
      ? decodeSignal(result)
      : decodeResult(step.name, result, this.links.codecs?.[type]?.result);
  }
}

function completed(step: api.Step): api.Step {
  if (step.state !== 'completed') throw new ApplicationError(failureOf(step.name, step));
  return step;
}

function failureOf(name: string, { taskId, error, state }: api.Step | api.StepChild): ChildFailed {
  return new ChildFailed(name, taskId, error ?? { type: '', message: `the step is ${state}`, detail: '' });
}
